#!/bin/sh
# Pull a new release into a clone whose results were committed or replaced, and keep every attempt of the user.
#
# Attempts from local nodes stay in their place and become untracked. One that has the name of an attempt that comes
# with the lab, such as 0001, becomes 0001-own. docs/how-to/upgrade.md runs this from the fetched branch.
set -e

list_changed() { git -c core.quotePath=false diff --name-only --no-renames "$@"; }

# `git merge --abort` discards all staged changes, so first unstage the new and edited files that the pull did not bring.
# Deletions must stay staged: Git may have moved the user's files along with a folder, and the abort moves them back.
undo_pull() {
  pulled=$(mktemp)
  list_changed HEAD...MERGE_HEAD >"$pulled"
  list_changed --cached --diff-filter=AM | grep -vxFf "$pulled" | while IFS= read -r file; do
    git --literal-pathspecs reset --quiet -- "$file"
  done
  rm "$pulled"
  git merge --abort
  echo 'Undid the pull that had stopped at a conflict, and any edits since then to the files that it changed.'
}

# A pull that has stopped at a conflict has already written a part of the release.
if git rev-parse --quiet --verify MERGE_HEAD >/dev/null; then undo_pull; fi
base=$(git merge-base HEAD '@{upstream}')
set -- '*results/upstream-*' '*results/_reference/*' '*results/_runs/*' \
  '*results/summary.md' '*results/upgrade.md' '*results/*.svg'
git reset --quiet
git reset --quiet "$base" -- "$@"
git ls-files --modified -- "$@" | sed -n 's|/stamp.json$||p' | while read -r attempt; do
  if [ -f "$attempt/stamp.json" ]; then mv "$attempt" "$attempt-own"; fi
done
git ls-files --modified -- "$@" | git checkout-index --force --stdin
git diff --cached --quiet || git commit --quiet -m 'Keep my results out of the upgrade'
git pull --autostash --no-rebase --no-edit
