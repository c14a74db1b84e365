//! Checks that the gRPC interfaces stay backward compatible: a released field keeps its number, name and type.

use std::collections::BTreeSet;

use prost::Message as _;
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorSet};

/// Lists everything that a client may rely on, one item per line. `BIZRA_WRITE_GOLDEN=1 cargo test` adds lines. Lines
/// are never removed.
const FILE: &str = "src/interfaces.txt";

fn field(message: &str, field: &FieldDescriptorProto) -> String {
    let kind = field.type_name.clone().unwrap_or_else(|| Type::as_str_name(&field.r#type()).to_owned());
    let repeated = if field.label() == Label::Repeated { " repeated" } else { "" };
    // Explicit field presence changes the generated client code in some languages.
    let optional = if field.proto3_optional() { " optional" } else { "" };
    format!("{message} {} = {}{optional}{repeated} {kind}", field.name(), field.number())
}

fn message(package: &str, descriptor: &DescriptorProto, lines: &mut BTreeSet<String>) {
    let name = format!("{package}.{}", descriptor.name());
    lines.extend(descriptor.field.iter().map(|one| field(&name, one)));
    descriptor.nested_type.iter().for_each(|nested| message(&name, nested, lines));
    enumerations(&name, &descriptor.enum_type, lines);
}

fn enumerations(package: &str, all: &[prost_types::EnumDescriptorProto], lines: &mut BTreeSet<String>) {
    for one in all {
        let value = |value: &prost_types::EnumValueDescriptorProto| {
            format!("{package}.{} {} = {}", one.name(), value.name(), value.number())
        };
        lines.extend(one.value.iter().map(value));
    }
}

fn interfaces() -> Result<BTreeSet<String>, prost::DecodeError> {
    let mut lines = BTreeSet::new();
    for file in FileDescriptorSet::decode(crate::v1::FILE_DESCRIPTOR_SET)?.file {
        let package = file.package().to_owned();
        file.message_type.iter().for_each(|one| message(&package, one, &mut lines));
        enumerations(&package, &file.enum_type, &mut lines);
        for service in &file.service {
            lines.extend(service.method.iter().map(|method| {
                let stream = |is_stream: bool| if is_stream { "stream " } else { "" };
                let input = format!("{}{}", stream(method.client_streaming()), method.input_type());
                let output = format!("{}{}", stream(method.server_streaming()), method.output_type());
                format!("{package}.{}/{} ({input}) ({output})", service.name(), method.name())
            }));
        }
    }
    Ok(lines)
}

#[test]
fn interfaces_only_grow() -> Result<(), Box<dyn std::error::Error>> {
    let now = interfaces()?;
    let noted: BTreeSet<String> =
        std::fs::read_to_string(FILE).unwrap_or_default().lines().map(str::to_owned).collect();
    let broken: Vec<&String> = noted.difference(&now).collect();
    assert!(broken.is_empty(), "released clients rely on these: {broken:#?}");
    if std::env::var_os("BIZRA_WRITE_GOLDEN").is_some() {
        std::fs::write(FILE, now.into_iter().collect::<Vec<_>>().join("\n") + "\n")?;
        return Ok(());
    }
    let added: Vec<&String> = now.difference(&noted).collect();
    assert!(added.is_empty(), "record these additions permanently with BIZRA_WRITE_GOLDEN=1: {added:#?}");
    Ok(())
}
