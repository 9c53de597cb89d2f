# A workflow for .github/workflows/. Set the variable NODE_LAB_REPO to the HTTPS clone URL of the lab.
on: pull_request
jobs:
  check-upgrade:
    runs-on: ubuntu-latest  # has pipx and helm
    steps:
    - uses: actions/checkout@v7
    - uses: actions/cache@v6
      with:
        key: node-lab-1.36-1.37
        path: ~/.cache/node-lab
    - run: pipx install uv
    - run: uvx --from 'git+${{ vars.NODE_LAB_REPO }}' lab check deploy --versions 1.36,1.37

  scan:
    runs-on: ubuntu-latest  # has pipx, helm and kubectl
    permissions:
      contents: read
      security-events: write
    steps:
    - uses: actions/checkout@v7
    - run: pipx install uv
    - run: uv tool install 'git+${{ vars.NODE_LAB_REPO }}'
    - run: lab scan . --render --download -o sarif > scan.sarif || true
    - uses: github/codeql-action/upload-sarif@v4
      with:
        sarif_file: scan.sarif
    - run: lab scan . --render --download
