//! The targets, topics and field names of a file's `tracing` calls.

use std::collections::{BTreeMap, BTreeSet};

use proc_macro2::{TokenStream, TokenTree};
use quote::ToTokens;
use syn::Item;

const MACROS: [&str; 5] = ["error", "warn", "info", "debug", "trace"];

/// One line for each target. A call without a target has the module's path.
pub(super) fn lines(file: &syn::File, module_path: &str) -> Vec<String> {
    let mut by_target = BTreeMap::<String, BTreeSet<String>>::new();
    for call in calls(file.to_token_stream()) {
        let mut arguments = call.split(|token| is_punctuation(token, ',')).peekable();

        let has_target =
            |argument: &&[TokenTree]| argument.get(1).is_some_and(|token| is_punctuation(token, ':'));
        let target = match arguments.next_if(has_target) {
            Some(argument) => string_value(file, &argument[2..]),
            None => module_path.to_owned(),
        };

        // The message and its format arguments come after the fields.
        let fields = arguments.take_while(|argument| !matches!(argument, [] | [TokenTree::Literal(_)]));
        by_target.entry(target).or_default().extend(fields.flat_map(|field| names(file, field)));
    }

    let line = |(target, names): (String, BTreeSet<String>)| {
        names.iter().fold(format!("log {target}:"), |line, name| format!("{line} {name}"))
    };
    by_target.into_iter().map(line).collect()
}

/// The arguments of each call. This searches tokens, because `syn` does not parse the inside of macros such as `select!`.
fn calls(tokens: TokenStream) -> Vec<Vec<TokenTree>> {
    let tokens = Vec::from_iter(tokens);
    let mut found = Vec::new();
    for (index, token) in tokens.iter().enumerate() {
        let TokenTree::Group(group) = token else { continue };
        match &tokens[..index] {
            [.., TokenTree::Ident(name), bang]
                if is_punctuation(bang, '!') && MACROS.iter().any(|m| name == m) =>
            {
                found.push(Vec::from_iter(group.stream()));
            }
            _ => found.extend(calls(group.stream())),
        }
    }
    found
}

/// A field's name. A topic also yields its value, which labels the `app_log_*` metrics.
fn names(file: &syn::File, field: &[TokenTree]) -> Vec<String> {
    let name: String = field
        .iter()
        .take_while(|token| !is_punctuation(token, '='))
        .filter(|token| !is_punctuation(token, '%') && !is_punctuation(token, '?'))
        .map(TokenTree::to_string)
        .collect();

    match field {
        [_, _, _] if name == "topic" => vec![name, format!("topic={}", string_value(file, &field[2..]))],
        _ => vec![name],
    }
}

fn string_value(file: &syn::File, tokens: &[TokenTree]) -> String {
    let text: String = tokens.iter().map(TokenTree::to_string).collect();
    let constant = file.items.iter().find_map(|item| match item {
        Item::Const(constant) if constant.ident == text => Some(constant.expr.to_token_stream().to_string()),
        _ => None,
    });
    constant.unwrap_or(text).trim_matches('"').to_owned()
}

fn is_punctuation(token: &TokenTree, character: char) -> bool {
    matches!(token, TokenTree::Punct(punctuation) if punctuation.as_char() == character)
}
