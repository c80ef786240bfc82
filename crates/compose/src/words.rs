//! Splits a `command` that is one text into words.
//!
//! Compose's rules are not a shell's, so no crate has them: `\n` is a line break, `$(a b)` stays one word, and the
//! command ends at the first operator, such as `&&`.

use crate::source::Result;
use crate::variables::Context;
use crate::yaml::{Node, Value};

/// Returns the words of `command` or `entrypoint`.
pub fn of(context: &mut Context, node: &Node) -> Result<Vec<String>> {
    let Value::Text(text) = &node.value else {
        return node.texts();
    };
    let unclosed = || node.wrong("close the quote of this command, or write it as a list");
    let (mut words, mut word) = (Vec::new(), None::<String>);
    let (mut signs, mut closer) = (text.chars(), None);
    while let Some(sign) = signs.next() {
        let kept = match (closer, sign) {
            (Some(end), _) if sign == end => closer.take().filter(|end| "`)".contains(*end)),
            (Some('\''), _) => Some(sign),
            (_, '\\') => Some(match signs.next().ok_or_else(unclosed)? {
                'n' => '\n',
                't' => '\t',
                other => other,
            }),
            (None, '\'' | '"') => closer.replace(sign),
            (None, '`' | '(') => {
                closer = Some(if sign == '(' { ')' } else { sign });
                Some(sign)
            }
            (None, ' ' | '\t' | '\n') => {
                words.extend(word.take());
                continue;
            }
            (None, '#') if word.is_none() => {
                signs.find(|sign| *sign == '\n');
                continue;
            }
            (None, ';' | '&' | '|' | '<' | '>') => {
                // In `2>log`, the number belongs to the operator.
                word.take_if(|word| sign == '>' && word.parse::<u32>().is_ok());
                let place = &node.place;
                context.warnings.insert(format!(
                    "{place}: no shell runs this command, so it ends before '{sign}'"
                ));
                break;
            }
            _ => Some(sign),
        };
        word.get_or_insert_default().extend(kept);
    }
    words.extend(word);
    closer.map_or(Ok(words), |_| Err(unclosed()))
}
