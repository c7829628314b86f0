# Prints "USER USED" for each path by which one module of a crate names another, for tsort.
#
# The input has lines of "FILE:NUMBER: CODE", and `src` is the crate's source folder. Both names are
# cut to the entries of the folder where they part, so a cycle of folders shows like one of files.
# A folder's mod.rs, or the crate's lib.rs, is the entry "mod".

{
    module = substr($1, length(src) + 1)
    sub(/(\/(mod|lib))?\.rs:.*/, "", module)
    $1 = ""
    gsub(/::/, " \001 ")
    gsub(/[^A-Za-z0-9_]/, " & ")
    code["crate" module] = code["crate" module] " " $0
}

END { for (module in code) scan(module) }

# Finds the paths in the code of `user`. `outer` holds the prefixes of nested imports.
function scan(user,    tokens, count, i, token, path, outer, depth) {
    count = split(code[user], tokens)
    for (i = 1; i <= count; i++) {
        token = tokens[i]
        if (token == "\001") continue
        if (tokens[i - 1] != "\001") {
            if (path ~ /\//) report(user, resolve(user, path))
            if (token == "}" && depth) depth--
            path = (depth && token ~ /^[A-Za-z_*]/) ? (outer[depth] "/" token) : token
        } else if (token == "{") {
            outer[++depth] = path
            path = ""
        } else path = path "/" token
    }
}

# Returns the last module on `path`, which is `at` itself for a path into another crate.
function resolve(at, path,    steps, count, i) {
    count = split(path, steps, "/")
    for (i = 1; i <= count; i++) {
        if (steps[i] == "crate") at = "crate"
        else if (steps[i] == "super") sub(/\/[^\/]*$/, "", at)
        else if ((at "/" steps[i]) in code) at = at "/" steps[i]
        else if (steps[i] != "self") break
    }
    return at
}

function report(user, used,    from, to, folder, i) {
    if (user == used) return
    split(user "/mod", from, "/")
    split(used "/mod", to, "/")
    folder = src "/"
    for (i = 2; from[i] == to[i]; i++) folder = folder from[i] "/"
    print folder from[i], folder to[i]
}
