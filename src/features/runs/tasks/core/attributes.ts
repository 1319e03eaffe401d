/**
 * Parses the attributes of a task, written in parentheses:
 * `fix the parser (claims: src/parser/**, checks: npm test)`. It distinguishes them from prose and
 * from function signatures, and reports text that looks like an attribute but is not read as one.
 *
 * A "group" is the text in one pair of parentheses, and its "parts" are the pieces between commas.
 * The imported `resembles` tests whether a word is a likely typo of a known key. In `Diagnostics`,
 * a problem rejects the task list and a note only informs the user.
 */
import { type Attribute, ATTRIBUTES, clip, type Diagnostics, type Fields } from './draft.ts';
import { resembles, suggestion } from './spelling.ts';

const LIST_KEYS: ReadonlySet<string> = new Set([
  'needs',
  'claims',
  'checks',
  'allow',
  'capabilities',
]);
/**
 * Attributes that restrict what may land or which agent works on the task. A mistyped one must be
 * reported, not read as prose.
 */
const RESTRICTING_KEYS: readonly string[] = [
  'needs',
  'claims',
  'checks',
  'allow',
  'repairs',
  'capabilities',
];
/** Matches a type name, as in the signature `parse(id: string)`. */
const TYPE =
  /^(?:string|number|boolean|bigint|object|any|unknown|int|integer|str|bool|float|list|dict|&?[A-Z][a-z]{2,}[A-Za-z]*)(?:<.*>|\[.*\])?(?: ?\| ?\w+)*$/;
const PRIMITIVE = /^(?:string|number|boolean|bigint|int|str|bool)$/;
/** Matches the start of a common shell command. */
const COMMAND =
  /^(?:\.{0,2}\/|(?:npm|npx|pnpm|yarn|bun|deno|node|tsc|eslint|make|just|go|cargo|pytest|python3?|ruff|mypy|tox|mvn|gradle|dotnet|sh|bash|true|false)(?:\s|$))/;
/** Matches other spellings of `needs:`, such as `depends on`. */
const DEPENDS =
  /^\s*(?:(?:depends(?:[ _-]on)?|blocked[ _-]by|after)\s*:|depends on\s|blocked by\s)/i;

/** Moves the attributes of a line into `fields` and returns the rest of it. */
export function takeAttributes(
  text: string,
  fields: Fields,
  line: number,
  diagnostics: Diagnostics,
): string {
  const { groups, unclosed } = findParentheses(text);
  if (unclosed >= 0 && RESTRICTING_KEYS.includes(attributeKey(text.slice(unclosed + 1)) ?? '')) {
    diagnostics.problem(
      line,
      `\`${clip(text.slice(unclosed))}\` has no closing parenthesis`,
      'add `)` after the last value',
    );
  }
  let rest = '';
  let from = 0;
  for (const [open, close] of groups) {
    const isLast = /^[\s.,;:!*_]*$/.test(text.slice(close + 1, close + 12));
    const parts = splitAttributeParts(text.slice(open + 1, close).replaceAll('\u00a0', ' '));
    if (!areAttributes(parts, isLast, /[\w>$]/.test(text[open - 1] ?? ''), line, diagnostics)) {
      continue;
    }
    readParts(parts, fields, line, diagnostics);
    rest += text.slice(from, open).trimEnd();
    from = close + 1;
  }
  if (from === 0) return text;
  const tail = text.slice(from);
  return `${rest}${/^[\s.,;:!]*$/.test(tail) ? '' : tail}`.trim();
}

/** Whether attributes begin in this text and continue on the next line. */
export function hasOpenAttributes(text: string): boolean {
  const { unclosed } = findParentheses(text);
  if (unclosed < 0) return false;
  const inner = text.slice(unclosed + 1);
  return (
    inner.trim() === '' ||
    isAttribute(attributeKey(inner)) ||
    resembles(attributeKey(inner) ?? '', ATTRIBUTES)
  );
}

/**
 * Whether the text seems to contain an attribute, even with a typo or other punctuation. It is used
 * to warn about attributes in places where they are read as plain text.
 */
export function mentionsAttribute(text: string): boolean {
  const prose = (hasBalancedBackticks(text) ? text.replace(/`[^`]*`/g, '') : text).replace(
    /[*_]{1,2}(?=[A-Za-z])|(?<=[A-Za-z])[*_]{1,2}/g,
    '',
  );
  if (
    /\b(?:claims|checks|allow|repairs) ?[:=：]|[([{（] ?capabilities ?[:=：]|[([{（] ?(?:claims|checks) /i.test(
      prose,
    )
  ) {
    return true;
  }
  const keyed = prose.matchAll(/(?:^[\s>*+-]{0,40}|[([{（,;—] ?)([A-Za-z]{4,9}) ?[:=：]/g);
  // The last argument is the number of typing errors that are tolerated.
  return [...keyed].some(([, key]) =>
    resembles(key!.toLowerCase(), RESTRICTING_KEYS, /^c/i.test(key!) ? 2 : 1),
  );
}

export const UNREAD_ATTRIBUTE =
  'looks like an attribute but is read as text; to apply it, write it in parentheses after the title: (claims: src/**, checks: npm test)';

/** Splits at commas outside quotes, braces, brackets and parentheses. */
export function splitAtCommas(text: string): string[] {
  return splitOutside(text, (at) => text[at] === ',');
}

export function unquote(text: string): string {
  const value = text.trim();
  const first = value[0];
  const quoted =
    value.length >= 2 && (first === '`' || first === '"' || first === "'") && value.endsWith(first);
  return quoted && !value.slice(1, -1).includes(first) ? value.slice(1, -1) : value;
}

/** Whether the backticks are balanced. With a stray one, code spans cannot be identified. */
function hasBalancedBackticks(text: string): boolean {
  return text.split('`').length % 2 === 1;
}

/**
 * Returns the outermost pairs of parentheses outside code spans, and the offset of the first
 * unclosed one, or -1.
 */
function findParentheses(text: string): { groups: [number, number][]; unclosed: number } {
  const groups: [number, number][] = [];
  const open: number[] = [];
  const hasSpans = hasBalancedBackticks(text);
  for (let i = 0; i < text.length; i++) {
    const char = text[i];
    if ((char === '`' && hasSpans) || (char === '"' && open.length > 0)) {
      i = Math.max(i, text.indexOf(char, i + 1));
    } else if (char === '(') {
      open.push(i);
    } else if (char === ')' && open.length > 0) {
      const from = open.pop()!;
      while ((groups.at(-1)?.[0] ?? -1) > from) groups.pop();
      groups.push([from, i]);
    }
  }
  return { groups, unclosed: open[0] ?? -1 };
}

function splitOutside(text: string, isSeparator: (at: number, from: number) => boolean): string[] {
  const parts: string[] = [];
  let depth = 0;
  let from = 0;
  for (let i = 0; i < text.length; i++) {
    const char = text[i]!;
    if ('`"\''.includes(char)) {
      i = Math.max(i, text.indexOf(char, i + 1));
    } else if ('{[('.includes(char)) {
      depth++;
    } else if ('}])'.includes(char)) {
      depth--;
    } else if (depth <= 0 && isSeparator(i, from)) {
      parts.push(text.slice(from, i));
      from = i + 1;
    }
  }
  parts.push(text.slice(from));
  return parts;
}

/**
 * Splits the text in parentheses at commas, and also at a semicolon or space that precedes a key.
 */
function splitAttributeParts(text: string): string[] {
  return splitOutside(text, (at, from) => {
    if (text[at] === ',') return true;
    if (text[at] !== ';' && text[at] !== ' ') return false;
    const next = text.slice(at + 1, at + 16);
    const key = attributeKey(next) ?? '';
    if (text[at] === ';') return isAttribute(key) || resembles(key, RESTRICTING_KEYS);
    // A space separates only if `key:` follows it and the current part already has a value.
    const before = text.slice(from, Math.min(at, from + 60));
    if (!/^[a-z]+:(?:\s|$)/i.test(next) || /^\s*(?:\w+\s*:\s*)?$/.test(before)) return false;
    // A `checks` value is a shell command, which may itself contain `word:`. So only an exact
    // restricting key ends it.
    return attributeKey(before) === 'checks'
      ? RESTRICTING_KEYS.includes(key)
      : isAttribute(key) || resembles(key, RESTRICTING_KEYS);
  });
}

function isAttribute(key: string | null): key is Attribute {
  return (ATTRIBUTES as readonly (string | null)[]).includes(key);
}

/**
 * Returns the key that a part starts with, or null. Without a space after the colon, only a known
 * key or a typo of one counts, because `test:unit` is a value.
 */
function attributeKey(part: string): string | null {
  const found = /^\s*([A-Za-z_][\w-]{0,40})\s*[:：](\s|$)?/.exec(part);
  if (found === null) return null;
  const key = found[1]!.toLowerCase();
  return found[2] !== undefined ||
    part.length === found[0].length ||
    isAttribute(key) ||
    resembles(key, RESTRICTING_KEYS)
    ? key
    : null;
}

const attributeValue = (part: string): string => part.slice(part.search(/[:：]/) + 1);

/**
 * Whether a group consists of attributes rather than prose or a function signature. A typo such as
 * `(need: a)` counts as an attribute, so that it gives an error. `isLast` means that the group ends
 * the line. `isAttached` means that it directly follows a word, as in `parse(id: string)`.
 */
function areAttributes(
  parts: readonly string[],
  isLast: boolean,
  isAttached: boolean,
  line: number,
  out: Diagnostics,
): boolean {
  const keys = parts.map(attributeKey);
  const first = keys[0] ?? '';
  if (!keys.some(isAttribute) && !(isLast && resembles(first, ATTRIBUTES))) return false;
  const values = parts.map((part) => attributeValue(part).trim());
  const hasRestrictingKey = keys.some(
    (key) => RESTRICTING_KEYS.includes(key ?? '') || resembles(key ?? '', RESTRICTING_KEYS),
  );
  if (isAttached && values.every((value) => TYPE.test(value))) return false;
  // A group with one of the `RESTRICTING_KEYS` is prose only if it is in mid-line and does not
  // start with a key. Any other group is prose in each of these cases:
  // - It directly follows a word.
  // - It is in mid-line, and one of its parts has no known key.
  // - All its values are names of primitive types.
  const isProse = hasRestrictingKey
    ? !isLast && !isAttribute(first) && !resembles(first, RESTRICTING_KEYS)
    : isAttached ||
      (!isLast && !keys.every(isAttribute)) ||
      values.every((value) => PRIMITIVE.test(value));
  if (isProse) {
    out.note(
      line,
      `\`(${clip(parts.join(','))})\` is read as part of the title, not as attributes`,
    );
  }
  return !isProse;
}

/**
 * Stores the comma-separated parts in `fields`. A part without a key is a further value of the
 * previous key.
 */
function readParts(
  parts: readonly string[],
  fields: Fields,
  line: number,
  diagnostics: Diagnostics,
): void {
  const found = new Map<Attribute, string[]>();
  let key: string | null = null;
  let values: string[] = [];
  for (const given of parts) {
    const part = given.replace(DEPENDS, 'needs: ');
    const next = attributeKey(part);
    if (next !== null) {
      key = next;
      values = [attributeValue(part)];
      if (!isAttribute(key)) {
        diagnostics.problem(line, `unknown key \`${key}\``, suggestion(key, ATTRIBUTES));
      } else if (found.has(key) || key in fields) {
        diagnostics.problem(line, `\`${key}\` is given twice`, 'keep one of them');
      } else {
        found.set(key, values);
      }
    } else if (
      key === null ||
      /^\s*(?:claims|checks|needs|allow|repairs|capabilities)(?:\s+\S|=)/i.test(part)
    ) {
      diagnostics.problem(
        line,
        `\`${clip(part.trim())}\` has no key`,
        'write `key: value` pairs with commas between',
      );
    } else if (key === 'checks' && continuesCommand(values.at(-1)!, part)) {
      values.push(`${values.pop()!},${part}`);
      diagnostics.note(
        line,
        'a comma is read as part of a check command; put each command in backticks to override this',
      );
    } else {
      values.push(part);
    }
  }
  for (const [name, raw] of found) {
    const given = raw.map(unquote).filter((value) => value !== '');
    if (!LIST_KEYS.has(name) && given.length > 1) {
      diagnostics.problem(line, `\`${name}\` has ${given.length} values`, 'give it a single value');
    }
    if (given.length === 0 && RESTRICTING_KEYS.includes(name)) {
      diagnostics.note(line, `\`${name}\` has no value`);
    }
    fields[name] = LIST_KEYS.has(name) ? given : (given[0] ?? '');
  }
}

/**
 * Whether the text after a comma continues the command before it. `eslint --ext .js,.ts src` and
 * `cut -d, -f1` are one command each, but `npm test,npm run lint` is two.
 */
function continuesCommand(before: string, after: string): boolean {
  if (before.length > 4_096) return false; // already too long for a check
  const command = before.trim();
  if (unquote(command) !== command || after.trim() === '') return false;
  if (/^\s*(?:-|\.\w+(?:\s|$))/.test(after)) return true;
  return /^[^\s`]/.test(after) && /\s/.test(command) && !COMMAND.test(after);
}
