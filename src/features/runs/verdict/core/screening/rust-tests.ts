/**
 * Finds the tests inside a Rust source file: `#[cfg(test)]` items, `#[test]` functions and
 * documentation examples. It can remove them, or replace them with those of another version of the
 * file, so that old tests can run against new code. It works on text alone.
 */

/**
 * Returns `code` with its tests replaced by those of `other`, which is another version of the same
 * file. Returns `code` unchanged if their tests are the same.
 */
export function withRustTests(code: string, other: string): string {
  const ours = parseOutline(code);
  const theirs = parseOutline(other);
  const hasSameItems = testsFingerprint(ours) === testsFingerprint(theirs);
  const replaced = hasSameItems ? code : replaceTestItems(code, ours, theirs);

  // Append the documentation examples that only `other` has. An example compiles as its own crate,
  // so it can document a dummy struct instead of its original item. The struct's name ends with
  // that item's name, so that a filter on test names still selects the example.
  const examples = new Set(findDocExamples(code).map(({ text }) => text));
  const moved = findDocExamples(other)
    .filter(({ text }) => !examples.has(text))
    .map(({ text, item = '' }, index) => {
      const comment = text.replaceAll(/^/gm, '/// ');
      return `\n${comment}\n#[cfg(doctest)]\npub struct OtherVersionOfExample${index + 1}${item};\n`;
    });
  return replaced + moved.join('');
}

/** Returns the file with its test items replaced by spaces, which preserves line numbers. */
export function withoutRustTests(code: string): string {
  let result = '';
  for (const { start, text } of parseOutline(code).items.toSorted((a, b) => a.start - b.start)) {
    result += code.slice(result.length, start) + text.replaceAll(/[^\n]/g, ' ');
  }
  return result + code.slice(result.length);
}

interface TestItem {
  /** The path of the inline module that contains the item, or '' at the top level of the file. */
  readonly module: string;
  /** The start of the declaration, such as `mod tests` or `fn adds`. */
  readonly head: string;
  readonly start: number;
  readonly text: string;
}

/** The test items of a file, and the places where further items can be inserted. */
interface Outline {
  readonly items: TestItem[];
  /** The offset at which each module's body ends, by module path. */
  readonly ends: Map<string, number>;
}

const testsFingerprint = ({ items }: Outline): string =>
  items.map(({ module, text }) => `${module}\0${text.trim()}`).join('\0');

/**
 * Replaces the test items in `code`, whose outline is `ours`, with the items of `theirs`. A new
 * item takes the position of the old item with the same declaration, because macros must be
 * declared before they are used. The other new items go at the end of their module.
 */
function replaceTestItems(code: string, ours: Outline, theirs: Outline): string {
  const unplaced = [...theirs.items];
  const edits = ours.items.map(({ module, head, start, text }) => {
    const at = unplaced.findIndex((item) => item.module === module && item.head === head);
    const [replacement] = at < 0 ? [] : unplaced.splice(at, 1);
    return { start, end: start + text.length, text: replacement?.text ?? '' };
  });
  for (const { module, text } of unplaced) {
    const end = ours.ends.get(module);
    if (end !== undefined) edits.push({ start: end, end, text: `\n${text}\n` });
  }

  let result = '';
  let at = 0;
  for (const edit of edits.toSorted((a, b) => a.start - b.start)) {
    result += code.slice(at, edit.start) + edit.text;
    at = edit.end;
  }
  return result + code.slice(at);
}

const TEST_ATTRIBUTE =
  /#\[\s*(?:cfg\s*\(\s*(?:test\s*\)|all\s*\((?:[^()]|\([^()]*\))*?\btest\s*[,)])|(?:\w+::)*(?:test|rstest|test_case|quickcheck)\b)/;
const ENDS_AT_SEMICOLON =
  /^(?:pub(?:\([^)]*\))?\s+)?(?:use|static|type|const(?!\s+(?:unsafe\s+)?fn\b))\b/;
/** Bounds the recursion. Real files nest modules two or three deep. */
const MODULE_DEPTH_MAX = 32;

/**
 * Walks through the items of the file, descends into inline modules, and collects the items that
 * have a test attribute.
 */
function parseOutline(text: string): Outline {
  const codeOnly = withoutLiterals(text);
  const outline: Outline = { items: [], ends: new Map() };

  const visit = (from: number, to: number, module: string, depth: number): void => {
    outline.ends.set(module, to);
    for (let start = from; start < to;) {
      const first = skipSpace(codeOnly, start);
      if (first >= to) return;
      if (codeOnly.startsWith('#![', first)) {
        start = itemEnd(codeOnly, first, to, ']');
        continue;
      }

      // Comments before an item belong to the item, except `//!` comments, which document the
      // enclosing module.
      const inner = text.slice(start, first).lastIndexOf('//!');
      if (inner >= 0) start = Math.min(first, Math.max(start, text.indexOf('\n', start + inner)));

      // Skip the item's attributes, to the start of its declaration.
      let body = first;
      while (codeOnly.startsWith('#[', body) && body < to) {
        body = skipSpace(codeOnly, itemEnd(codeOnly, body, to, ']'));
      }
      const [head = ''] = codeOnly.slice(body, body + 500).split(/[{;=]/, 1);
      const end = itemEnd(codeOnly, body, to, ENDS_AT_SEMICOLON.test(head) ? ';' : ';}');
      const name = /\bmod\s+(\w+)\s*$/.exec(head)?.[1];

      if (TEST_ATTRIBUTE.test(codeOnly.slice(first, body))) {
        outline.items.push({ module, head: head.trim(), start, text: text.slice(start, end) });
      } else if (name !== undefined && codeOnly[end - 1] === '}' && depth < MODULE_DEPTH_MAX) {
        visit(body + head.length + 1, end - 1, `${module}::${name}`, depth + 1);
      }
      start = end;
    }
  };

  visit(0, text.length, '', 0);
  return outline;
}

function skipSpace(text: string, from: number): number {
  let at = from;
  while (at < text.length && ' \t\r\n\uFEFF'.includes(text.charAt(at))) at += 1;
  return at;
}

/** Returns the position after the first of `closers` that is outside all brackets. */
function itemEnd(text: string, from: number, to: number, closers: string): number {
  let depth = 0;
  for (let at = from; at < to; at += 1) {
    const char = text.charAt(at);
    if ('([{'.includes(char)) depth += 1;
    else if (')]}'.includes(char)) depth -= 1;
    if (depth <= 0 && closers.includes(char)) return at + 1;
  }
  return to;
}

/**
 * Replaces comments, strings and character literals with spaces. Offsets are unchanged, and all
 * remaining brackets are code.
 */
export function withoutLiterals(text: string): string {
  const literal =
    /\/\/[^\n]*|\/\*|\b[bc]?r(#*)"|"[^"\\]*(?:\\[^][^"\\]*)*"|'(?:[^'\\\n]|\\[^\n][^'\n]{0,8})'/gu;
  let result = '';
  for (let match = literal.exec(text); match !== null; match = literal.exec(text)) {
    const [opener, hashes] = match;
    let end = literal.lastIndex;
    // A raw string such as `r#"..."#` ends at a quote with the same number of `#`.
    if (hashes !== undefined) {
      const close = text.indexOf(`"${hashes}`, end);
      end = close < 0 ? text.length : close + 1 + hashes.length;
    } else if (opener === '/*') {
      end = commentEnd(text, end);
    }
    result += text.slice(result.length, match.index) + ' '.repeat(end - match.index);
    literal.lastIndex = end;
  }
  return result + text.slice(result.length);
}

/** Returns the position after a block comment. Rust's block comments nest. */
function commentEnd(text: string, from: number): number {
  const mark = /\/\*|\*\//g;
  mark.lastIndex = from;
  let depth = 1;
  for (let match = mark.exec(text); match !== null; match = mark.exec(text)) {
    depth += match[0] === '/*' ? 1 : -1;
    if (depth === 0) return mark.lastIndex;
  }
  return text.length;
}

interface Example {
  readonly text: string;
  /** The name of the item that the example documents. */
  item?: string;
}

const ITEM_NAME = /\b(?:(?:const )?fn|struct|enum|trait|type|const|static|mod|macro_rules!) (\w+)/;
const COMPILED_FENCE = /^`+(?:[\s,]*(?:rust|should_panic|no_run|compile_fail|edition\d+))*$/;

/**
 * Returns the fenced code blocks in documentation comments that rustdoc compiles, including their
 * fences.
 */
function findDocExamples(text: string): Example[] {
  const examples: Example[] = [];
  // The lines of the code block that is being read, or null outside a code block.
  let open: [fence: string, ...code: string[]] | null = null;
  let inBlockComment = false;
  // The examples whose item has not been reached yet.
  let pending: Example[] = [];

  for (const line of text.split(/\r?\n/)) {
    inBlockComment = (inBlockComment || /^\s*\/\*[*!]\s*$/.test(line)) && !/^\s*\*\//.test(line);
    const docLine: string | undefined = inBlockComment
      ? line.replace(/^\s*\*(?: |$)/, '')
      : /^\s*\/\/[/!] ?(.*)$/.exec(line)?.[1];

    if (docLine === undefined) {
      open = null;
      // The first item after a documentation comment is the one that its examples document.
      const item = ITEM_NAME.exec(line)?.[1];
      if (item === undefined) continue;
      for (const example of pending) example.item = item;
      pending = [];
    } else if (!/^\s*```/.test(docLine)) {
      open?.push(docLine);
    } else if (open === null) {
      open = [docLine.trim()];
    } else {
      if (COMPILED_FENCE.test(open[0])) {
        const example = { text: [...open, docLine.trim()].join('\n') };
        examples.push(example);
        pending.push(example);
      }
      open = null;
    }
  }
  return examples;
}
