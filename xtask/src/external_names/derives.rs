//! The names that serde, clap and the metrics library derive from a type's fields and variants.

use heck::{ToKebabCase, ToLowerCamelCase, ToShoutySnakeCase, ToSnakeCase, ToUpperCamelCase};
use proc_macro2::TokenTree;
use syn::ext::IdentExt;
use syn::visit::Visit;
use syn::{Attribute, Fields, Ident, ItemEnum, ItemStruct, Meta};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Library {
    Serde,
    Clap,
    Metrics,
}

impl Library {
    fn of_derives(attributes: &[Attribute]) -> impl Iterator<Item = Library> {
        let derives: [(Library, &[&str]); 3] = [
            (Library::Serde, &["Serialize", "Deserialize"]),
            (Library::Clap, &["Parser", "Args", "Subcommand", "ValueEnum"]),
            (Library::Metrics, &["EncodeLabelSet", "EncodeLabelValue"]),
        ];
        derives
            .into_iter()
            .filter(|(_, names)| names.iter().any(|name| has_word(attributes, "derive", name)))
            .map(|(library, _)| library)
    }

    fn label(self) -> &'static str {
        match self {
            Library::Serde => "serde",
            Library::Clap => "clap",
            Library::Metrics => "metric labels",
        }
    }

    /// The external name of a field or variant. `case` is the `rename_all` setting of its container.
    fn name(self, identifier: &Ident, attributes: &[Attribute], case: Option<&str>) -> String {
        let identifier = identifier.unraw().to_string();
        match self {
            Library::Serde => {
                let name =
                    setting(attributes, "serde", "rename").unwrap_or_else(|| in_case(&identifier, case));
                setting(attributes, "serde", "alias").map_or(name.clone(), |alias| format!("{name}|{alias}"))
            }
            // The identifier stays the argument's ID, by which the settings code finds it.
            Library::Clap => match setting(attributes, "arg", "long") {
                Some(long) => format!("{identifier}({long})"),
                None => identifier,
            },
            Library::Metrics => identifier,
        }
    }

    fn field_names(self, fields: &Fields, case: Option<&str>) -> Vec<String> {
        let has_no_name = |attributes: &[Attribute]| match self {
            Library::Serde => ["skip", "flatten"].iter().any(|word| has_word(attributes, "serde", word)),
            Library::Clap => has_word(attributes, "command", "flatten"),
            Library::Metrics => false,
        };
        fields
            .iter()
            .filter(|field| !has_no_name(&field.attrs))
            .filter_map(|field| Some(self.name(field.ident.as_ref()?, &field.attrs, case)))
            .collect()
    }
}

pub(super) fn lines(file: &syn::File) -> Vec<String> {
    let mut collector = Collector(Vec::new());
    collector.visit_file(file);
    collector.0
}

struct Collector(Vec<String>);

impl Collector {
    fn push(&mut self, library: Library, container: &[Attribute], names: Vec<String>) {
        if names.is_empty() {
            return;
        }
        let tags = ["tag", "content"]
            .into_iter()
            .filter(|_| library == Library::Serde)
            .filter_map(|key| Some(format!("{key}={}", setting(container, "serde", key)?)));
        self.0.push(format!("{}: {}", library.label(), tags.chain(names).collect::<Vec<_>>().join(" ")));
    }
}

impl Visit<'_> for Collector {
    fn visit_item_struct(&mut self, item: &ItemStruct) {
        let case = setting(&item.attrs, "serde", "rename_all");
        for library in Library::of_derives(&item.attrs) {
            self.push(library, &item.attrs, library.field_names(&item.fields, case.as_deref()));
        }
    }

    fn visit_item_enum(&mut self, item: &ItemEnum) {
        let case = setting(&item.attrs, "serde", "rename_all");
        let case_of_fields = setting(&item.attrs, "serde", "rename_all_fields");

        for library in Library::of_derives(&item.attrs) {
            let names = item.variants.iter().map(|variant| {
                let name = library.name(&variant.ident, &variant.attrs, case.as_deref());
                let case = setting(&variant.attrs, "serde", "rename_all").or(case_of_fields.clone());
                let fields = library.field_names(&variant.fields, case.as_deref());
                if fields.is_empty() { name } else { format!("{name}{{{}}}", fields.join(" ")) }
            });
            self.push(library, &item.attrs, names.collect());
        }
    }
}

fn in_case(identifier: &str, case: Option<&str>) -> String {
    match case {
        Some("lowercase") => identifier.to_lowercase(),
        Some("UPPERCASE") => identifier.to_uppercase(),
        Some("snake_case") => identifier.to_snake_case(),
        Some("SCREAMING_SNAKE_CASE") => identifier.to_shouty_snake_case(),
        Some("kebab-case") => identifier.to_kebab_case(),
        Some("camelCase") => identifier.to_lower_camel_case(),
        Some("PascalCase") => identifier.to_upper_camel_case(),
        Some(other) => format!("{other}({identifier})"),
        None => identifier.to_owned(),
    }
}

fn arguments(attributes: &[Attribute], path: &str) -> Vec<TokenTree> {
    let lists = attributes.iter().filter_map(|attribute| match &attribute.meta {
        Meta::List(list) if list.path.is_ident(path) => Some(list.tokens.clone()),
        _ => None,
    });
    lists.flatten().collect()
}

fn has_word(attributes: &[Attribute], path: &str, word: &str) -> bool {
    arguments(attributes, path).iter().any(|token| matches!(token, TokenTree::Ident(name) if name == word))
}

fn setting(attributes: &[Attribute], path: &str, key: &str) -> Option<String> {
    arguments(attributes, path).windows(3).find_map(|tokens| match tokens {
        [TokenTree::Ident(name), TokenTree::Punct(_), TokenTree::Literal(value)] if name == key => {
            Some(value.to_string().trim_matches('"').to_owned())
        }
        _ => None,
    })
}
