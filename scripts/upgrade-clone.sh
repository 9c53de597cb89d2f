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

# Print the heading $1 and the files that have conflicts, and exit. Do nothing if there are none.
stop_at_conflicts() {
  if [ -z "$(git ls-files --unmerged)" ]; then return; fi
  echo "$1" >&2
  git -c core.quotePath=false diff --name-only --diff-filter=U | uniq | sed 's/^/  /' >&2
  echo 'Edit each file, or run `lab summary` if it is a report. Then mark it as resolved with `git add FILE`.' >&2
  exit 1
}

# Commit the index, and on top of that the tracked files, to a new ref. `git stash` fails if the index has conflicts.
save_changes() (
  changes=$(git status --porcelain --untracked-files=no)
  if [ -z "$changes" ]; then return; fi
  cp -p "$(git rev-parse --git-path index)" "$scratch/index"
  export GIT_INDEX_FILE="$scratch/index"
  export GIT_AUTHOR_NAME=upgrade-clone GIT_AUTHOR_EMAIL=upgrade-clone@invalid
  export GIT_COMMITTER_NAME=upgrade-clone GIT_COMMITTER_EMAIL=upgrade-clone@invalid
  list_changed --diff-filter=U >"$scratch/conflicts"
  git update-index --add --remove --stdin <"$scratch/conflicts"
  tree=$(git write-tree)
  staged=$(git commit-tree -p HEAD -m 'Staged files before the upgrade' "$tree")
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
  apply_to_paths restore --source=HEAD --staged --worktree
  git read-tree --reset HEAD
  # The pull may also have moved the user's files along with a folder. This fails for a file that exists, and keeps it.
  git checkout-index --quiet --stdin <"$scratch/deleted" || true
  # Nothing is staged now, so the abort only ends the merge and applies its autostash.
  git merge --abort
  echo 'Undid the pull that had stopped at a conflict, and any edits since then to the files that it changed.'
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
  list_changed "$base" "$release" -- '*results/summary.md' '*results/upgrade.md' '*results/*.svg' >"$scratch/released"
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

save_changes
if has_ref MERGE_AUTOSTASH && has_ref MERGE_HEAD; then
  undo_pull
  # The edits of the autostash were not in the working tree before.
  save_changes
elif has_ref MERGE_HEAD; then
  undo_pull
fi
git reset --quiet

if has_ref "$base:results/_reference"; then
  attempts='*results/_reference/*'
  runs='*results/_reference/_runs/*'
else
  attempts='*results/upstream-*'
  runs='*results/_runs/*'
  untrack_attempts
fi
restore_shipped_attempts
restore_reports
git diff --cached --quiet || git commit --quiet -m 'Restore the shipped results before the upgrade'

# If the release has moved a folder, Git would otherwise move the user's files in it too.
if ! git -c merge.directoryRenames=false merge --ff --autostash --no-overwrite-ignore --no-edit '@{upstream}'; then
  stop_at_conflicts 'Your commits conflict with the release. Resolve these files, and then run `git commit`:'
  exit 1
fi
stop_at_conflicts 'The release is merged, but your uncommitted edits conflict with it in these files:'
