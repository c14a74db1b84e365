# summary.awk: adds up the results of tests/run.sh, lists the skipped tests, and exits with 1 if the run failed.
#
# Each input line is the name, exit status and log file of a step. If `strict` is not empty, a test that is skipped unexpectedly
# fails the run. The only expected skip is one that is left to `make test-all`, and only if `complete` is empty: it is set when every step
# of that suite has run.
{
    step = $1; status = $2; log_file = $3; ok = 0; bad = 0
    while ((getline line < log_file) > 0) {
        split(line, word)
        if (line ~ /^test result: /) {
            ok += word[4]; bad += word[6]
        } else if (line ~ /^test [^ ]+ \.\.\. ignored/) {
            if (!(word[2] in reason)) order[++ignored] = word[2]
            sub(/^test [^ ]+ \.\.\. ignored(, )?/, "", line)
            reason[word[2]] = line == "" ? "no reason given" : line
        } else if (line ~ /^test [^ ]+ (- should panic )?\.\.\. /) {
            ran[word[2]]
        } else if (line ~ /^ok +\t/) {
            ok++
        } else if (line ~ /^FAIL\t/) {
            bad++
        } else if (line ~ /^(totals  |found )/) {
            print step ": " line
        }
    }
    close(log_file)
    # A step without test results counts as one test, except for a build that succeeded.
    if (status != 0 && bad == 0) bad = 1
    if (ok + bad == 0 && step !~ /^build/) ok = 1
    if (bad > 0) failed_steps = failed_steps " " step
    passed += ok; failed += bad
}
END {
    for (i = 1; i <= ignored; i++) {
        test = order[i]
        if (test in ran) continue
        skipped++
        expected = complete == "" && reason[test] ~ /; make test-all runs it$/
        print (expected ? "skipped: " : "UNEXPECTED SKIP: ") test " (" reason[test] ")"
        if (!expected && strict != "") failed++
    }
    if (failed_steps != "") print "failed steps:" failed_steps
    printf "%d passed, %d failed, %d skipped\n", passed, failed, skipped
    exit !(failed == 0 && passed > 0)
}
