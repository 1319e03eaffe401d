/**
 * Finds the non-test functions and methods in a Rust file. For each, it builds an edit that makes
 * the function return a default value immediately, or panic if its type has none. Verification uses
 * this to test whether a change's tests depend on its new functions.
 */
import { withoutLiterals, withRustTests } from '../core/screening/rust-tests.ts';
import { sourceViews } from '../core/screening/source-views.ts';
import {
  bodyLines,
  closingBracket,
  insertion,
  type SourceFunction,
  splitTypes,
} from './functions.ts';

const HAS_DEFAULT =
  /^(?:[iu](?:8|16|32|64|128|size)|f32|f64|bool|char|&(?:'\w+ )?(?:str|\[[^;]*\])|(?:\w+::)*(?:String|PathBuf|Duration|(?:Option|Vec|VecDeque|HashMap|HashSet|BTreeMap|BTreeSet)<.*>|Cow<.*\bstr>))$/;

/** Attributes that exempt one function from clippy and rustfmt. */
const NO_LINTS = [
  '#![allow(warnings, clippy::all, clippy::pedantic, clippy::nursery, clippy::restriction)]',
  '#![cfg_attr(rustfmt, rustfmt_skip)]',
];

/**
 * Lists the file's functions and methods. Nested functions count as part of the enclosing body and
 * are not listed.
 */
export function rustFunctions(source: string): SourceFunction[] {
  const code = withoutLiterals(source);
  const { text } = sourceViews(source, 'c');
  const withoutTests = withRustTests(source, '');
  const found: SourceFunction[] = [];
  const item = /^[ \t]*(?:unsafe )?impl\b([^{;]*)\{|\b(const\s+(?:unsafe\s+)?)?fn\s+(\w+)/gm;
  // The most recent `impl` block, and the offset at which it ends.
  let owner = { name: '', end: 0 };

  for (let match = item.exec(code); match !== null; match = item.exec(code)) {
    const [, implemented, isConst, name = ''] = match;
    if (implemented !== undefined) {
      owner = {
        name: implemented.replaceAll(/\s+/g, ''),
        end: closingBracket(code, item.lastIndex - 1),
      };
      continue;
    }

    const signature = signatureAt(code, item.lastIndex);
    const close = signature === null ? -1 : closingBracket(code, signature.open);
    if (signature === null || close < 0) continue;
    item.lastIndex = close;
    if (!withoutTests.includes(source.slice(match.index, close))) continue;

    const { open, parameters, returns } = signature;
    const value = emptyValue(returns);
    const guard = `if true { ${value === null ? 'panic!()' : `return ${value}`}; }`;
    found.push({
      name,
      key: `${match.index < owner.end ? owner.name : ''}.${name}`,
      body: text.slice(open + 1, close),
      parameters,
      // Leave a `const fn` unchanged, because the compiler may evaluate it.
      edits:
        isConst === undefined
          ? [insertion(open + 1, ` ${guard}`, bodyLines(source, open + 1, [...NO_LINTS, guard]))]
          : [],
      panics: value === null,
    });
  }
  return found;
}

/**
 * Parses the signature that follows a function's name. `open` is the offset of the body's opening
 * brace. Returns null for a declaration without a body.
 */
function signatureAt(
  code: string,
  from: number,
): { open: number; parameters: string; returns: string } | null {
  let angles = 0;
  let parameters: { start: number; end: number } | null = null;
  // `at >= from` ends the loop if `closingBracket` finds no match and returns a negative offset.
  for (let at = from; at >= from && at < code.length && code[at] !== ';'; at += 1) {
    const char = code[at]!;
    if (char === '{' && parameters !== null) {
      const returns = code.slice(parameters.end, at).replace(/\bwhere\b[^]*|^\s*->/g, '');
      return {
        open: at,
        parameters: code.slice(parameters.start, parameters.end),
        returns: returns.replaceAll(/\s+/g, ' ').trim(),
      };
    }

    if (char === '<') {
      angles += 1;
    } else if (char === '>' && code[at - 1] !== '-') {
      angles -= 1;
    } else if ('([{'.includes(char)) {
      const start = at;
      at = closingBracket(code, at);
      if (char === '(' && angles === 0) parameters ??= { start, end: at + 1 };
    }
  }
  return null;
}

/** Returns an expression for an empty value of this type, or null if none is known. */
function emptyValue(type: string): string | null {
  if (type === '') return '';
  const result = /^(?:\w+::)*Result(?:<(.*)>)?$/.exec(type);
  if (result === null) return hasDefault(type) ? 'Default::default()' : null;
  const impliedType = type.endsWith('fmt::Result') ? '()' : '?';
  const inner = result[1] === undefined ? impliedType : (splitTypes(result[1])[0] ?? '?');
  return hasDefault(inner) ? 'Ok(Default::default())' : null;
}

function hasDefault(type: string): boolean {
  return type.startsWith('(')
    ? splitTypes(type.slice(1, -1)).every(hasDefault)
    : HAS_DEFAULT.test(type);
}
