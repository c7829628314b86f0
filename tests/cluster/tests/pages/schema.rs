//! Lists the fields of a type from its JSON Schema, in the order of their declaration.

use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde_json::Value;

/// One field of a struct, or of a struct nested in it.
pub struct Field {
    /// The names of the enclosing fields and of this one, joined by dots.
    pub path: String,
    pub kind: Kind,
    /// The field's doc comment, as one line.
    pub meaning: String,
}

/// What a file may write for a field.
pub enum Kind {
    Table,
    ListOfTables,
    Required,
    /// The file may omit the field. The text says where the service gets its value.
    Derived(String),
    /// The file may omit the field. The value is its default, or null.
    Optional(Value),
}

/// Lists all fields of `T`. Panics if one has no doc comment.
pub fn fields<T: JsonSchema>() -> Vec<Field> {
    let schema = |settings: SchemaSettings| settings.into_generator().into_root_schema_for::<T>();
    let schemas = Schemas {
        read: schema(SchemaSettings::draft2020_12().for_deserialize()).to_value(),
        written: schema(SchemaSettings::draft2020_12().for_serialize()).to_value(),
    };
    schemas.fields("", "")
}

/// The two schemas of one type.
struct Schemas {
    /// Holds the defaults, and says which fields a file must have. It sorts fields by name.
    read: Value,
    /// Requires all fields, and lists them in the order of their declaration.
    written: Value,
}

impl Schemas {
    /// Lists the fields of the struct at the JSON pointer `at`, with `prefix` before each path.
    fn fields(&self, at: &str, prefix: &str) -> Vec<Field> {
        let table = self.read.pointer(at).expect("references resolve");
        let names = required(self.written.pointer(at).expect("references resolve"));
        assert_eq!(
            table["properties"].as_object().map(|all| all.len()),
            Some(names.len()),
            "the page would lack a field beside {names:?}: add `schemars(!skip_serializing_if)`"
        );
        let mut fields = Vec::new();
        for name in names {
            let property = &table["properties"][name];
            let is_map = property["additionalProperties"].is_object();
            let path = format!("{prefix}{name}{}", if is_map { ".NAME" } else { "" });
            let Some(comment) = property["description"].as_str() else {
                panic!("{path} needs a doc comment");
            };
            let inner = self.inner_struct(property);
            let kind = match inner {
                Some(_) if property["type"] == "array" => Kind::ListOfTables,
                Some(_) => Kind::Table,
                None => match property["derived"].as_str() {
                    Some(source) => Kind::Derived(source.to_owned()),
                    None if required(table).contains(&name) => Kind::Required,
                    None => Kind::Optional(property["default"].clone()),
                },
            };
            let line = Vec::from_iter(comment.split_whitespace()).join(" ");
            fields.push(Field {
                path: path.clone(),
                kind,
                meaning: line.replace("[`", "`").replace("`]", "`"),
            });
            if let Some(inner) = inner {
                fields.extend(self.fields(inner, &format!("{path}.")));
            }
        }
        fields
    }

    /// Returns the pointer to the struct that a field holds directly, in a list, in a map or in an
    /// option.
    fn inner_struct<'a>(&self, property: &'a Value) -> Option<&'a str> {
        let places = [
            property,
            &property["items"],
            &property["additionalProperties"],
            &property["anyOf"][0],
        ];
        let reference = places.into_iter().find_map(|it| it["$ref"].as_str())?;
        let at = reference.strip_prefix('#')?;
        self.read.pointer(at)?.get("properties").map(|_| at)
    }
}

fn required(table: &Value) -> Vec<&str> {
    let names = table["required"].as_array().into_iter().flatten();
    names.filter_map(Value::as_str).collect()
}
