# summary.awk: adds up the results of tests/run.sh, lists the skipped tests and the first errors of each failed step, and
# exits with 1 if the run failed.
#
# Each input line is the name, exit status and log file of a step. If `strict` is not empty, a skipped test fails the run
# unless its reason names the make target that runs it.
{
    step = $1; status = $2; log_file = $3; ok = 0; bad = 0; counted = 0; errors = ""; shown = 0
    while ((getline line < log_file) > 0) {
        split(line, word)
        if (line ~ /^test .* FAILED$|^thread .* panicked at |^ *(FOUND|FALSE ALARM|FAILED|--- FAIL:|not ok|[Ee]rror:) / && shown++ < 5)
            errors = errors step ": " substr(line, 1, 300) "\n"
        if (line ~ /^test result: /) {
            ok += word[4]; bad += word[6]; counted = 1
        } else if (line ~ /^(#|ℹ) pass [0-9]+$/) {
            ok += word[3]; counted = 1
        } else if (line ~ /^test [^ ]+ \.\.\. ignored/) {
            if (!(word[2] in reason)) order[++ignored] = word[2]
            sub(/^test [^ ]+ \.\.\. ignored(, )?/, "", line)
            reason[word[2]] = line == "" ? "no reason given" : line
        } else if (line ~ /^test [^ ]+ (- should panic )?\.\.\. /) {
            ran[word[2]]
        } else if (line ~ /^(ok|\?) +\t/) {
            ok += line !~ /\[no test/; counted = 1
        } else if (line ~ /^FAIL\t/) {
            bad++
        } else if (line ~ /^(totals  |found )/) {
            print step ": " line
        }
    }
    close(log_file)
    if (status != 0 && bad == 0) bad = 1
    if (ok + bad == 0 && counted) { print step ": no test ran"; bad = 1 }
    # Any other command counts as one test.
    if (ok + bad == 0) ok = 1
    if (bad > 0) { failed_steps = failed_steps " " step; causes = causes errors }
    passed += ok; failed += bad
}
END {
    for (i = 1; i <= ignored; i++) {
        test = order[i]
        if (test in ran) continue
        skipped++
        expected = reason[test] ~ /; make [a-z-]+ runs it$/
        print (expected ? "skipped: " : "UNEXPECTED SKIP: ") test " (" reason[test] ")"
        if (!expected && strict != "") failed++
    }
    # CI systems often show only the end of the output.
    if (failed_steps != "") print causes "failed steps:" failed_steps
    printf "%d passed, %d failed, %d skipped\n", passed, failed, skipped
    exit !(failed == 0 && passed > 0)
}
