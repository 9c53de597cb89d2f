#!/bin/sh
# Merge the fetched release into a clone whose results were committed or replaced, and keep all work of the user.
#
# The script overwrites only files that the lab ships or that a stopped pull wrote. Before that, it saves the staged and
# the edited files under refs/upgrade-clone/. docs/how-to/upgrade.md runs it from the fetched branch.
set -e

# Git quotes unusual names in this list, and unquotes them when it reads paths from a file.
list_changed() { git -c core.quotePath=true diff --name-only --no-renames "$@"; }

keep_unique() { LC_ALL=C sort -u; }

keep_repeated() { LC_ALL=C sort | LC_ALL=C uniq -d; }

has_ref() { git rev-parse --quiet --verify "$1" >/dev/null; }

has_state() { [ -e "$(git rev-parse --git-path "$1")" ]; }

# Run a Git command on the paths in $scratch/paths. Without any path, Git would apply it to all files.
apply_to_paths() {
  if [ -s "$scratch/paths" ]; then git --literal-pathspecs "$@" --pathspec-from-file="$scratch/paths"; fi
}

refuse_stopped() {
  echo "Nothing was changed, because \`git $1\` has stopped. First run \`git $1 --continue\` or \`git $1 --abort\`." >&2
  echo 'An abort discards staged and edited files. To keep a new attempt, run `git restore --staged FOLDER` before it.' >&2
  exit 1
}

# Print the heading $1, the files that have conflicts and any advice $2, and exit. Do nothing if there are no conflicts.
stop_at_conflicts() {
  if [ -z "$(git ls-files --unmerged)" ]; then return; fi
  echo "$1" >&2
  git -c core.quotePath=false diff --name-only --diff-filter=U | uniq | sed 's/^/  /' >&2
  echo 'Edit each file, or run `lab summary` if it is a report. Then mark it as resolved with `git add FILE`.' >&2
  if [ -n "$2" ]; then echo "$2" >&2; fi
  exit 1
}

list_released_reports() {
  list_changed "$base" "$release" -- '*results/summary.md' '*results/upgrade.md' '*results/*.svg'
}

# Exit if an untracked or ignored file lies where the script would restore a shipped one. No snapshot would have it.
stop_at_untracked() {
  list_released_reports >"$scratch/shipped"
  list_changed --cached --diff-filter=D "$base" -- "$attempts" "$runs" >>"$scratch/shipped"
  git -c core.quotePath=true ls-files --others -- '*results/*' >"$scratch/untracked"
  keep_unique <"$scratch/shipped" | cat - "$scratch/untracked" | keep_repeated >"$scratch/paths"
  if [ ! -s "$scratch/paths" ]; then return; fi
  echo 'Nothing was changed, because the upgrade would overwrite these untracked files:' >&2
  sed 's/^/  /' "$scratch/paths" >&2
  echo 'Move them away, or track them with `git add -f PATH` so that the upgrade saves them. Then run it again.' >&2
  exit 1
}

# Print the tree that the user's edits started from. After a stopped pull, that is what the pull wrote.
find_unedited_tree() {
  if ! has_ref MERGE_HEAD; then
    git rev-parse 'HEAD^{tree}'
  elif has_ref AUTO_MERGE; then
    git rev-parse 'AUTO_MERGE^{tree}'
  else
    # Git before 2.34 does not record it. The user's commits then count as edits too.
    git rev-parse 'MERGE_HEAD^{tree}'
  fi
}

# Commit the unedited tree, the index and then the tracked files to a new ref. `git stash` fails if there are conflicts.
save_changes() (
  changes=$(git status --porcelain --untracked-files=no)
  if [ -z "$changes" ]; then return; fi
  cp -p "$(git rev-parse --git-path index)" "$scratch/index"
  export GIT_INDEX_FILE="$scratch/index"
  export GIT_AUTHOR_NAME=upgrade-clone GIT_AUTHOR_EMAIL=upgrade-clone@invalid
  export GIT_COMMITTER_NAME=upgrade-clone GIT_COMMITTER_EMAIL=upgrade-clone@invalid
  list_changed --diff-filter=U >"$scratch/conflicts"
  git update-index --add --remove --stdin <"$scratch/conflicts"
  tree=$(find_unedited_tree)
  unedited=$(git commit-tree -p HEAD -m 'Unedited files before the upgrade' "$tree")
  tree=$(git write-tree)
  staged=$(git commit-tree -p "$unedited" -m 'Staged files before the upgrade' "$tree")
  git add --update
  tree=$(git write-tree)
  edited=$(git commit-tree -p "$staged" -m 'Edited files before the upgrade' "$tree")
  ref=refs/upgrade-clone/$(git rev-parse --short "$edited")
  git update-ref "$ref" "$edited"
  echo "Saved your staged and edited files as $ref."
  echo "  To list them:            git diff --stat $ref~2 $ref"
  echo "  To get one back:         git restore --source=$ref -- FILE"
  echo "  To get it as staged:     git restore --source=$ref~1 -- FILE"
  echo "  To delete the snapshot:  git update-ref -d $ref"
)

# Restore the files that the stopped pull wrote. `git merge --abort` alone would discard everything that is staged.
undo_pull() {
  list_changed HEAD...MERGE_HEAD >"$scratch/pulled"
  list_changed --diff-filter=U >>"$scratch/pulled"
  list_changed --cached --diff-filter=D >"$scratch/deleted"
  git add --update
  list_changed --cached --diff-filter=d >"$scratch/staged"
  keep_unique <"$scratch/pulled" | cat - "$scratch/staged" | keep_repeated >"$scratch/paths"
  list_changed --cached "$(find_unedited_tree)" >"$scratch/edited"
  cat "$scratch/paths" "$scratch/deleted" | keep_unique | cat - "$scratch/edited" | keep_repeated >"$scratch/undone"
  apply_to_paths restore --source=HEAD --staged --worktree
  git read-tree --reset HEAD
  # The pull may also have moved the user's files along with a folder. This fails for a file that exists, and keeps it.
  git checkout-index --quiet --stdin <"$scratch/deleted" || true
  # Nothing is staged now, so the abort only ends the merge and applies its autostash.
  git merge --abort
  echo 'Undid the pull that had stopped at a conflict.'
  if [ ! -s "$scratch/undone" ]; then return; fi
  echo 'That also undid your edits to these files. The snapshot above has them:'
  sed 's/^/  /' "$scratch/undone"
}

# List the shipped files that differ from the merge base, in the commit $1 or else in the working tree.
list_replaced() {
  # A changed archive has attempts that the user has packed.
  list_changed --diff-filter=MT "$base" "$@" -- "$attempts" "$runs" ':!*.tar.xz'
  list_changed --diff-filter=D "$base" "$@" -- "$attempts" "$runs"
}

# Before results/_reference existed, the attempts of the user and those of the lab shared their folders and names.
untrack_attempts() {
  added=$(list_changed --diff-filter=AM "$base" HEAD -- "$attempts" "$runs")
  git reset --quiet "$base" -- "$attempts" "$runs"
  if [ -z "$added" ]; then return; fi
  echo 'Untracked your committed attempts, because this clone is older than results/_reference. They stay on this disk.'
  echo 'Commit them again before you push, or they vanish from other clones.'
}

# An attempt of the user that has the name of a shipped one, such as 0001, becomes 0001-own.
rename_own_attempts() {
  list_changed -z --diff-filter=M "$base" -- "$attempts" >"$scratch/modified"
  tr '\000' '\n' <"$scratch/modified" | sed -n 's|/stamp\.json$||p' | while IFS= read -r attempt; do
    own=$attempt-own
    while [ -e "$own" ]; do own=$own-own; done
    mv -- "$attempt" "$own"
    echo "Renamed your attempt $attempt to $own."
  done
}

restore_shipped_attempts() {
  list_replaced HEAD >"$scratch/paths"
  apply_to_paths reset --quiet "$base"
  rename_own_attempts
  list_replaced >"$scratch/paths"
  apply_to_paths restore --source="$base" --worktree
}

# Restore the reports that both the user and the release have changed. `lab summary` writes them again.
restore_reports() {
  list_released_reports >"$scratch/released"
  list_changed "$base" HEAD >"$scratch/changed"
  list_changed "$base" >>"$scratch/changed"
  keep_unique <"$scratch/changed" | cat - "$scratch/released" | keep_repeated >"$scratch/paths"
  apply_to_paths restore --source="$base" --staged --worktree
}

root=$(git rev-parse --show-toplevel)
cd "$root"

if has_state rebase-apply/applying; then refuse_stopped am; fi
if has_state rebase-merge || has_state rebase-apply; then refuse_stopped rebase; fi
if has_ref CHERRY_PICK_HEAD; then refuse_stopped cherry-pick; fi
if has_ref REVERT_HEAD; then refuse_stopped revert; fi
if ! has_ref MERGE_HEAD; then stop_at_conflicts 'Nothing was changed, because these files have conflicts:'; fi
release=$(git rev-parse '@{upstream}')
base=$(git merge-base HEAD "$release")
# Unless the merge is a fast-forward, it needs a commit. Without an identity, let Git explain that before any change.
if [ "$base" != "$(git rev-parse HEAD)" ] && [ "$base" != "$release" ]; then git var GIT_COMMITTER_IDENT >/dev/null; fi

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

if has_ref "$base:results/_reference"; then
  attempts='*results/_reference/*'
  runs='*results/_reference/_runs/*'
else
  attempts='*results/upstream-*'
  runs='*results/_runs/*'
fi
stop_at_untracked

save_changes
if has_ref MERGE_AUTOSTASH && has_ref MERGE_HEAD; then
  undo_pull
  # The edits of the autostash were not in the working tree before.
  save_changes
elif has_ref MERGE_HEAD; then
  undo_pull
fi
git reset --quiet

if ! has_ref "$base:results/_reference"; then untrack_attempts; fi
restore_shipped_attempts
restore_reports
git diff --cached --quiet || git commit --quiet -m 'Restore the shipped results before the upgrade'

# If the release has moved a folder, Git would otherwise move the user's files in it too.
if ! git -c merge.directoryRenames=false merge --ff --autostash --no-overwrite-ignore --no-edit '@{upstream}'; then
  stop_at_conflicts 'Your commits conflict with the release. Resolve these files, and then run `git commit`:' \
    'Do not run `git stash pop`, although Git suggests it: `git commit` brings back any uncommitted edits.'
  exit 1
fi
stop_at_conflicts 'The release is merged, but your uncommitted edits conflict with it in these files:'
