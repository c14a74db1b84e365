# shellcheck shell=bash
# sudo-session.sh: sourced by long commands that need root for single steps. It asks for the password once, at the
# start, and keeps sudo's timestamp valid until the command exits. Steps run in the background, where sudo cannot
# prompt.
if [[ $(id -u) -ne 0 ]]; then
    sudo -n true 2>/dev/null || sudo --validate || exit 1
    (while sleep 1 && kill -0 $$; do ((SECONDS % 60 > 2)) || sudo -n --validate; done </dev/null &>/dev/null &)
fi
