# shellcheck shell=bash
# affected.sh: finds the files that differ from a commit, and looks up the shards that they affect in tests/affected.txt.
#
# The script that sources this file runs in the repository's root, and sets `shards` to the names of all shards.

# The rows of the table, with their groups expanded.
row_patterns=()
row_shards=()

read_table() {
    local pattern word words expanded
    local -A groups=()
    while read -r pattern words; do
        [[ -n $pattern && $pattern != '#'* ]] || continue

        expanded=
        for word in $words; do expanded+=" ${groups[$word]:-$word}"; done

        if [[ $pattern == @* ]]; then
            groups[$pattern]=$expanded
        else
            row_patterns+=("$pattern")
            row_shards+=("$expanded")
        fi
    done <tests/affected.txt
}
read_table

# find_row PATH: sets `row` to the index of the first row that matches, or fails.
find_row() {
    for row in "${!row_patterns[@]}"; do
        # shellcheck disable=SC2053 # a pattern
        [[ $1 != ${row_patterns[row]} ]] || return 0
    done
    return 1
}

# Reads paths, and prints the shards that they affect.
affected_shards() {
    local path row
    # shellcheck disable=SC2086,SC2154 # lists of words
    while IFS= read -r path; do
        if find_row "$path"; then
            printf '%s\n' ${row_shards[row]}
        else
            printf '%s\n' $shards
        fi
    done | sed '/^-$/d' | sort -u
}

# changed_paths COMMIT: prints the files that differ from the commit, including those that are uncommitted or untracked.
# A renamed file has both of its names.
changed_paths() {
    git -c core.quotePath=false diff --name-only --no-renames "$1" -- &&
        git -c core.quotePath=false ls-files --others --exclude-standard
}

# changes COMMIT: prints the hash and the path of each file that differs from the commit.
changes() {
    local paths path files=()
    paths=$(changed_paths "$1") || return

    while IFS= read -r path; do
        if [[ -f $path ]]; then
            files+=("$path")
        elif [[ -n $path ]]; then
            echo "deleted  $path"
        fi
    done <<<"$paths"
    [[ ${#files[@]} -eq 0 ]] || sha256sum -- "${files[@]}"
}

# is_unaffected SHARD COMMIT FILE: succeeds if no change affects the shard since `changes COMMIT` wrote the file. An edit
# that the file lists is no change, even if it has been committed since.
is_unaffected() {
    local now affected
    now=$(changes "$2" 2>/dev/null) && [[ -f $3 ]] || return 1
    affected=$(comm -3 <(sort -u "$3") <(sort -u <<<"$now") | sed -n 's/^[^ ]*  //p' | affected_shards) || return 1
    ! grep -qxF -- "$1" <<<"$affected"
}
