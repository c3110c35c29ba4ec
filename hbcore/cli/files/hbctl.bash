# hbtui: bash completion for hbctl, @MARK@. hbctl itself computes the candidates.
_hbctl() {
    local line=${COMP_LINE:0:COMP_POINT} found before word
    # Bash splits words at ":" and "=", and expects only the last part as the completion.
    before=${line##*[[:space:]]}
    before=${before%"${before##*[:=]}"}
    COMPREPLY=()
    if found=$(HBCTL_COMPLETE=$line hbctl 2>/dev/null); then
        while IFS=$'\t' read -r word _; do
            [ -z "$word" ] || COMPREPLY+=("${word#"$before"}")
        done <<<"$found"
    else
        compopt -o default # complete a file name
    fi
}
complete -F _hbctl hbctl
