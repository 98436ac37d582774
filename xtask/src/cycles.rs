//! Checks that no two files of a crate need each other. A file and its own submodules may.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::sources::sources;
use crate::{location, packages, read};

type Module = Vec<String>;

pub(crate) fn check(root: &Path, complaints: &mut Vec<String>) {
    for package in packages(root) {
        let source = package.join("src");
        let files = sources(&source).into_iter().filter_map(|file| {
            let module = file.strip_prefix(&source).ok()?.with_extension("");
            let module: Module = module.iter().map(|part| part.to_string_lossy().into_owned()).collect();
            let module = if ["lib", "main"].contains(&module[0].as_str()) { Module::new() } else { module };
            Some((module, read(&file)))
        });
        for cycle in cycles(&files.collect()) {
            complaints.push(format!("{}: these files need each other: {cycle}", location(root, &package)));
        }
    }
}

fn cycles(files: &BTreeMap<Module, String>) -> Vec<String> {
    let paths: BTreeMap<&Module, Paths> =
        files.iter().map(|(module, text)| (module, Paths::of(text))).collect();
    let needs: BTreeMap<&Module, BTreeSet<Module>> = paths
        .iter()
        .map(|(module, used)| {
            let targets = used.all.iter().filter_map(|path| resolve(module, path, &paths));
            let is_relative = |target: &Module| target.starts_with(module) || module.starts_with(target);
            (*module, targets.filter(|target| !is_relative(target)).collect())
        })
        .collect();
    let reaches = |from: &Module, to: &Module| {
        let (mut seen, mut next) = (BTreeSet::new(), vec![from]);
        while let Some(module) = next.pop() {
            for target in needs.get(module).into_iter().flatten() {
                if target == to {
                    return true;
                }
                if seen.insert(target) {
                    next.push(target);
                }
            }
        }
        false
    };
    let shown = |module: &Module| module.join("/");
    let mut found = Vec::new();
    for (module, targets) in &needs {
        for target in targets.iter().filter(|target| reaches(target, module)) {
            // Two files that need each other directly are named once.
            let is_named = target < module && needs.get(target).is_some_and(|back| back.contains(*module));
            if !is_named {
                found.push(format!("{} and {}", shown(module), shown(target)));
            }
        }
    }
    found
}

#[derive(Debug, Default)]
struct Paths {
    all: Vec<Vec<String>>,
    /// What it names for others, by its last part.
    exported: BTreeMap<String, Vec<String>>,
}

impl Paths {
    fn of(text: &str) -> Paths {
        let code = text.split("#[cfg(test)]\nmod tests").next().unwrap_or_default();
        let code: Vec<&str> = code.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
        let code = code.join("\n");
        let tokens = tokens(&code);
        let (mut paths, mut at) = (Paths::default(), 0);
        while at < tokens.len() {
            let (start, mut found) = (at, Vec::new());
            if tokens[at] == "use" {
                at += 1;
                tree(&tokens, &mut at, &[], &mut found);
                let is_exported = start > 0 && ["pub", ")"].contains(&tokens[start - 1]);
                for path in found.iter().filter(|_| is_exported) {
                    paths.exported.insert(path.last().cloned().unwrap_or_default(), path.clone());
                }
            } else if tokens.get(at + 1) == Some(&"::") {
                tree(&tokens, &mut at, &[], &mut found);
            }
            paths.all.append(&mut found);
            at = at.max(start + 1);
        }
        paths
    }
}

fn tokens(code: &str) -> Vec<&str> {
    let is_word = |character: char| character.is_alphanumeric() || character == '_';
    let (mut rest, mut tokens) = (code.trim_start(), Vec::new());
    while let Some(first) = rest.chars().next() {
        let length = match first {
            _ if is_word(first) => rest.find(|character| !is_word(character)).unwrap_or(rest.len()),
            ':' if rest.starts_with("::") => 2,
            _ => first.len_utf8(),
        };
        let (token, after) = rest.split_at(length);
        tokens.push(token);
        rest = after.trim_start();
    }
    tokens
}

fn tree(tokens: &[&str], at: &mut usize, prefix: &[String], found: &mut Vec<Vec<String>>) {
    let mut path = prefix.to_vec();
    while let Some(token) = tokens.get(*at) {
        match *token {
            "{" => {
                while tokens.get(*at).is_some_and(|token| ["{", ","].contains(token)) {
                    *at += 1;
                    tree(tokens, at, &path, found);
                    if tokens.get(*at) == Some(&"as") {
                        *at += 2;
                    }
                }
                *at += 1;
                return;
            }
            token if token.starts_with(|first: char| first.is_alphabetic() || first == '_') => {
                path.push(token.to_owned());
                *at += 1;
            }
            _ => break,
        }
        if tokens.get(*at) != Some(&"::") {
            break;
        }
        *at += 1;
    }
    if path.len() > prefix.len() {
        found.push(path);
    }
}

fn resolve(module: &Module, path: &[String], paths: &BTreeMap<&Module, Paths>) -> Option<Module> {
    let (mut place, mut rest) = (module.clone(), path);
    match rest.first()?.as_str() {
        "crate" => place.clear(),
        "self" | "super" => {}
        child if paths.contains_key(&[module.as_slice(), &[child.to_owned()]].concat()) => {}
        _ => return None,
    }
    while let Some((part, after)) = rest.split_first() {
        let next = [place.as_slice(), std::slice::from_ref(part)].concat();
        match part.as_str() {
            "crate" | "self" => {}
            "super" => drop(place.pop()),
            _ if paths.contains_key(&next) => place = next,
            name => {
                let exported = paths.get(&place).and_then(|paths| paths.exported.get(name));
                return match exported.filter(|exported| *exported != path) {
                    Some(exported) => resolve(&place, exported, paths).or(Some(place)),
                    None => Some(place),
                };
            }
        }
        rest = after;
    }
    Some(place)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(files: &[(&str, &str)]) -> Vec<String> {
        let module =
            |path: &str| path.split('/').filter(|part| !part.is_empty()).map(str::to_owned).collect();
        cycles(&files.iter().map(|(path, text)| (module(path), (*text).to_owned())).collect())
    }

    #[test]
    fn files_that_need_each_other_are_named_however_they_do() {
        let lib = ("", "mod a;\nmod b;\npub use b::{B, c::C as D};");
        let b = "use super::a::{self, A};";
        for a in ["use crate::{B, x};", "fn f() { crate::b::g() }", "use super::b::B as Other;"] {
            assert_eq!(found(&[lib, ("a", a), ("b", b), ("b/c", "")]), ["a and b"], "{a}");
        }
        let round = [
            lib,
            ("a", "use crate::b::c::C;"),
            ("b", ""),
            ("b/c", "use crate::d::E;"),
            ("d", "use crate::a::A;"),
        ];
        assert_eq!(found(&round), ["a and b/c", "b/c and d", "d and a"]);
    }

    #[test]
    fn comments_tests_and_submodules_do_not_count() {
        let a = "// crate::b\nmod c;\nuse c::C;\n#[cfg(test)]\nmod tests { use crate::b::B; }";
        assert!(found(&[("", ""), ("a", a), ("a/c", "use super::A;"), ("b", "use crate::a::A;")]).is_empty());
    }
}
