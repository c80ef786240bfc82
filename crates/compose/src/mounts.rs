//! Reads `volumes`, `tmpfs`, `configs` and `secrets` of a service.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::model::{Mount, Storage};
use crate::source::Result;
use crate::variables::Context;
use crate::yaml::Node;

/// Options that are the default, or that only matter to SELinux, macOS or the host's own mounts.
const NEEDLESS: &str =
    "rw z Z cached delegated consistent private rprivate shared rshared slave rslave";

/// Reads an item of the list `key`. Returns the path in the container, and the mount.
pub fn read(context: &mut Context, root: &Node, key: &str, item: &Node) -> Result<(String, Mount)> {
    let (target, mount) = match (key, item.text()) {
        ("volumes", Ok(text)) => short(context, root, item, text)?,
        ("volumes", Err(_)) => long(context, root, item)?,
        ("tmpfs", text) => {
            let text = text?;
            let (target, options) = text.split_once(':').unwrap_or((text, ""));
            let options = options.split_terminator(',').map(String::from).collect();
            (
                target.into(),
                Mount {
                    storage: Storage::Tmpfs,
                    options,
                },
            )
        }
        _ => file(context, root, key, item)?,
    };
    if !target.is_absolute() {
        return Err(item.wrong(format!(
            "the path '{}' in the container must begin with /",
            target.display()
        )));
    }
    Ok((
        PathBuf::from_iter(target.components())
            .display()
            .to_string(),
        mount,
    ))
}

fn short(context: &mut Context, root: &Node, item: &Node, text: &str) -> Result<(PathBuf, Mount)> {
    let (source, target, listed) = match Vec::from_iter(text.split(':'))[..] {
        [target] => (None, target, ""),
        [source, target] if !source.is_empty() => (Some(source), target, ""),
        [source, target, options] if !source.is_empty() => (Some(source), target, options),
        _ => return Err(item.wrong(format!("write the volume '{text}' as SOURCE:TARGET"))),
    };
    let mut options = BTreeSet::new();
    for option in listed.split_terminator(',') {
        match option {
            "ro" | "nocopy" => _ = options.insert(option.into()),
            _ if NEEDLESS.split(' ').any(|needless| needless == option) => {}
            _ => {
                return Err(item.wrong(format!(
                    "a volume has no option '{option}': correct or remove it"
                )));
            }
        }
    }
    let storage = match source {
        None => Storage::Anonymous,
        Some(path) if path.starts_with(['.', '/', '~']) => Storage::Bind(item.place.resolve(path)),
        Some(name) => volume(context, root, item, name)?,
    };
    Ok((target.into(), Mount { storage, options }))
}

fn long(context: &mut Context, root: &Node, item: &Node) -> Result<(PathBuf, Mount)> {
    let storage = match (item.need("type")?.text()?, item.get("source")) {
        ("volume", None) => Storage::Anonymous,
        ("volume", Some(name)) => volume(context, root, name, name.text()?)?,
        ("bind", _) => Storage::Bind(item.place.resolve(item.need("source")?.text()?)),
        ("tmpfs", _) => Storage::Tmpfs,
        (other, _) => {
            return Err(item.wrong(format!(
                "the type '{other}' is not supported: use volume, bind or tmpfs"
            )));
        }
    };
    let mut options = BTreeSet::new();
    for (key, node) in item.fields()? {
        match key {
            "type" | "source" | "target" => {}
            "read_only" => options.extend(node.flag()?.then(|| "ro".into())),
            "volume" | "bind" | "tmpfs" => {
                for (option, node) in node.fields()? {
                    options.extend(match option {
                        "nocopy" => node.flag()?.then(|| option.into()),
                        "size" => Some(format!(
                            "size={}",
                            node.text()?.trim_end_matches(['b', 'B'])
                        )),
                        "mode" => Some(format!("mode={:o}", node.parse::<u32>("a mode")?)),
                        _ => {
                            let harmless = "create_host_path selinux propagation labels";
                            context.other(&format!("volumes.{key}."), option, node, harmless)?;
                            None
                        }
                    });
                }
            }
            _ => context.other("volumes.", key, node, "consistency")?,
        }
    }
    Ok((
        item.need("target")?.text()?.into(),
        Mount { storage, options },
    ))
}

fn declared<'a>(root: &'a Node, key: &str, item: &Node, name: &str) -> Result<&'a Node> {
    let found = root.get(key).and_then(|all| all.get(name));
    found.ok_or_else(|| item.wrong(format!("declare '{name}' under the top-level key '{key}'")))
}

fn volume(context: &mut Context, root: &Node, item: &Node, name: &str) -> Result<Storage> {
    for (key, node) in declared(root, "volumes", item, name)?.fields()? {
        match key {
            "driver" if node.text()? == "local" => {}
            "external" if matches!(node.flag(), Ok(false)) => {}
            _ => context.other("volumes.", key, node, "name labels")?,
        }
    }
    Ok(Storage::Volume(name.into()))
}

/// Reads a config or a secret. Compose binds its file, and so ignores owner and mode too.
fn file(context: &mut Context, root: &Node, key: &str, item: &Node) -> Result<(PathBuf, Mount)> {
    let name = item.get("source").unwrap_or(item).text()?;
    let declared = declared(root, key, item, name)?;
    for (field, node) in declared
        .fields()?
        .chain(item.fields().into_iter().flatten())
    {
        if !["file", "source", "target"].contains(&field) {
            context.other(&format!("{key}."), field, node, "name labels uid gid mode")?;
        }
    }
    let storage = Storage::Bind(declared.place.resolve(declared.need("file")?.text()?));
    let directory = Path::new(if key == "secrets" {
        "/run/secrets"
    } else {
        "/"
    });
    let target = directory.join(item.get("target").map_or(Ok(name), Node::text)?);
    Ok((
        target,
        Mount {
            storage,
            options: ["ro".into()].into(),
        },
    ))
}
