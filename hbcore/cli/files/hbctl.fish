# hbtui: fish completion for hbctl, @MARK@. hbctl itself computes the candidates.
function __hbctl_next
    HBCTL_COMPLETE=(commandline -cp) hbctl 2>/dev/null
    or __fish_complete_path (commandline -ct)
end
complete -c hbctl -f -a '(__hbctl_next)'
