# Jobs for .gitlab-ci.yml. Set the variable NODE_LAB_REPO to the HTTPS clone URL of the lab.
# Another image needs glibc: on arm64, matplotlib has no wheel for Alpine.
check-upgrade:
  image: condaforge/miniforge3
  variables:
    LAB_CACHE: $CI_PROJECT_DIR/.lab-cache
  cache:
    key: node-lab
    paths: [.lab-cache]
    when: always
  script:
  - mamba install -qy kubernetes-helm uv
  - printf '\n.lab-cache/\n' >> .helmignore  # keeps the cache out of a chart at the root
  - uvx --from "git+$NODE_LAB_REPO" lab check deploy --versions 1.36,1.37 --json > upgrade.json
  artifacts:
    when: always
    paths: [upgrade.json]

scan:
  image: condaforge/miniforge3
  script:
  - mamba install -qy kubernetes-helm curl uv
  - curl -fsSLo /usr/local/bin/kubectl "https://dl.k8s.io/release/v1.37.1/bin/linux/$(dpkg --print-architecture)/kubectl"
  - chmod +x /usr/local/bin/kubectl
  - UV_TOOL_BIN_DIR=/usr/local/bin uv tool install "git+$NODE_LAB_REPO"
  - lab scan . --render --download -o codequality > scan.json || true
  - lab scan . --render --download
  artifacts:
    when: always
    reports:
      codequality: scan.json
