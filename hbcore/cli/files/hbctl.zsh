#compdef hbctl
# hbtui: zsh completion for hbctl, @MARK@. hbctl itself computes the candidates.
local found line word about
local -a words_ shown
if found=$(HBCTL_COMPLETE="${(j: :)words[1,CURRENT-1]} $PREFIX" hbctl 2>/dev/null); then
    for line in ${(f)found}; do
        word=${line%%$'\t'*} about=${line#*$'\t'}
        words_+=("$word")
        shown+=("$word${about:+  -- $about}")
    done
    compadd -l -d shown -a words_
else
    _files
fi
