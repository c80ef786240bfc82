//! Writes the JSON Schema of a system file, and checks a file against it.

use serde_json::{Map, Value, json};

use super::shape::{ROOT, Shape, Table};

/// Returns the schema in draft 7, the newest that all common editors read.
pub fn of(tables: &[Table]) -> Value {
    let definitions: Map<String, Value> = tables
        .iter()
        .map(|table| (table.name.clone(), definition(table, tables)))
        .collect();

    // A variant has the same tables, but may leave out any field. So the definitions require none.
    let root = Shape::Table(ROOT);
    json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "$comment": "Generated from the program by scripts/rewrite-golden. Do not edit.",
        "title": "A system file of Ordeal",
        "allOf": [values(&root, tables), required(&root, tables)],
        "definitions": definitions,
    })
}

fn definition(table: &Table, tables: &[Table]) -> Value {
    let mut properties = Map::new();
    for field in &table.fields {
        let mut property = values(&field.shape, tables);
        // Draft 7 ignores whatever stands beside a reference.
        if matches!(field.shape, Shape::Table(_)) {
            property = json!({"allOf": [property]});
        }
        property["description"] = field.description.as_str().into();
        properties.insert(field.name.clone(), property);
    }

    json!({"type": "object", "properties": properties, "additionalProperties": false})
}

fn values(shape: &Shape, tables: &[Table]) -> Value {
    match shape {
        Shape::Any => json!({}),
        Shape::Boolean => json!({"type": "boolean"}),
        Shape::Text => json!({"type": "string"}),
        Shape::Number => json!({"type": "number"}),
        Shape::Integer(None) => json!({"type": "integer"}),
        Shape::Integer(Some(bounds)) => {
            json!({"type": "integer", "minimum": bounds.least, "maximum": bounds.most})
        }
        Shape::Time(_) => json!({"anyOf": [{"type": "string"}, {"type": "number"}]}),
        Shape::Words(words) => json!({"enum": words}),
        Shape::List(item) => json!({"type": "array", "items": values(item, tables)}),
        Shape::Map(item) => json!({"type": "object", "additionalProperties": values(item, tables)}),
        Shape::Table(position) => {
            json!({"$ref": format!("#/definitions/{}", tables[*position].name)})
        }
        Shape::Either(forms) => {
            let forms: Vec<Value> = forms.iter().map(|form| values(form, tables)).collect();
            json!({"anyOf": forms})
        }
    }
}

/// Returns a schema that demands only the required fields within a shape, or `None` if there are none.
fn required(shape: &Shape, tables: &[Table]) -> Option<Value> {
    let fields = match shape {
        Shape::List(item) => return Some(json!({"items": required(item, tables)?})),
        Shape::Map(item) => return Some(json!({"additionalProperties": required(item, tables)?})),
        Shape::Either(forms) => return forms.iter().find_map(|form| required(form, tables)),
        Shape::Table(position) => &tables[*position].fields,
        _ => return None,
    };

    let names: Vec<&String> = (fields.iter().filter(|field| field.is_required))
        .map(|field| &field.name)
        .collect();
    let below: Map<String, Value> = (fields.iter().filter(|field| field.name != "variants"))
        .filter_map(|field| Some((field.name.clone(), required(&field.shape, tables)?)))
        .collect();

    let mut schema = Map::new();
    if !names.is_empty() {
        schema.insert("required".into(), json!(names));
    }
    if !below.is_empty() {
        schema.insert("properties".into(), below.into());
    }
    (!schema.is_empty()).then(|| schema.into())
}

/// Checks a file against the keywords that [`of`] writes. The error is the place of the first mistake, such as `.node.user`.
pub fn check(schema: &Value, file: &Value) -> Result<(), String> {
    check_part(schema, schema, file)
}

fn check_part(root: &Value, schema: &Value, value: &Value) -> Result<(), String> {
    let list = |keyword: &str| schema[keyword].as_array().into_iter().flatten();
    if let Some(reference) = schema["$ref"].as_str() {
        let target = root.pointer(&reference[1..]).expect("it is defined");
        return check_part(root, target, value);
    }

    let has_type = match schema["type"].as_str() {
        None => true,
        Some("boolean") => value.is_boolean(),
        Some("string") => value.is_string(),
        Some("number") => value.is_number(),
        Some("integer") => value.is_i64(),
        Some("array") => value.is_array(),
        Some(_) => value.is_object(),
    };
    let bounds = schema["minimum"].as_i64().zip(schema["maximum"].as_i64());
    let is_within = (bounds.zip(value.as_i64()))
        .is_none_or(|((least, most), number)| (least..=most).contains(&number));
    let is_listed = schema["enum"].is_null() || list("enum").any(|word| word == value);
    let has_form = schema["anyOf"].is_null()
        || list("anyOf").any(|form| check_part(root, form, value).is_ok());
    if *schema == false || !(has_type && is_within && is_listed && has_form) {
        return Err(String::new());
    }

    for part in list("allOf") {
        check_part(root, part, value)?;
    }
    for item in value.as_array().into_iter().flatten() {
        check_part(root, &schema["items"], item)?;
    }

    let Some(table) = value.as_object() else {
        return Ok(());
    };
    let mut names = list("required").filter_map(Value::as_str);
    if let Some(missing) = names.find(|name| !table.contains_key(*name)) {
        return Err(format!(".{missing}"));
    }
    for (name, field) in table {
        let own = schema["properties"].get(name);
        check_part(root, own.unwrap_or(&schema["additionalProperties"]), field)
            .map_err(|place| format!(".{name}{place}"))?;
    }
    Ok(())
}
