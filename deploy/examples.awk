# Prints the SDK's public items that no running example shows. Reads the sources of the SDK and of
# the crates whose items it exports. An example shows an item if it names it, or documents it or one
# of its methods. It shows a method if it also calls it.

# The state of a group is not exported, but its types share names with some that are.
FILENAME ~ "core/src/group/state" { next }
FNR == 1 { type = ""; in_sdk = FILENAME ~ /^client-sdk\/src/ }
FILENAME == "client-sdk/src/lib.rs" && /^ *pub use/ { exporting = 1 }
exporting {
    names = $0
    gsub(/pub use|[a-z_]+::/, "", names)
    for (n = split(names, words, /[^A-Za-z0-9_]+/); n; n--) if (words[n]) exported[words[n]]
    exporting = !/;/
}

/^ *\/\/[\/!] ```/ {
    fenced = !fenced
    runs = fenced && in_sdk && /```$/
    if (runs) pending = ++count
}
/^ *\/\/[\/!]/ { if (runs && $2 != "//") example[count] = example[count] $0 " "; next }
/^ *#\[/ { if (/doc\(hidden\)/) hidden = 1; next }

/^impl [A-Za-z]+ \{/ { type = $2 }
/^}/ { type = "" }
type && !hidden && match($0, /^    pub (const |async )?fn [a-z0-9_]+/) {
    n = split(substr($0, 1, RLENGTH), words, " ")
    methods[type, words[n]]
}
pending { example[pending] = example[pending] (type ? type : $3) " " }
{ pending = hidden = 0 }

function is_shown(item, call,    n) {
    for (n in example) if (example[n] ~ "[^A-Za-z]" item "[^A-Za-z]" && example[n] ~ call) return 1
    return 0
}

END {
    if (!("Client" in exported)) print "the exports of client-sdk/src/lib.rs were not found"
    for (item in exported) if (!is_shown(item, ".")) print item
    for (key in methods) {
        split(key, of, SUBSEP)
        if (of[1] in exported && !is_shown(of[1], "[.:]" of[2] "[()]")) print of[1] "::" of[2]
    }
}
