/**
 * Turns a task's title into the subject of a conventional commit, by the rules of
 * `@commitlint/config-conventional`. See https://www.conventionalcommits.org/en/v1.0.0/.
 */

const TYPED_TITLE =
  /^(build|chore|ci|docs|feat|fix|perf|refactor|revert|style|test)((?:\([^()]+\))?!?): (.+)$/i;
const TYPE_PREFIX = /^\w+(?:\([^()]*\))?!?: $/;

/**
 * Returns what stands for `{title}` after `prefix`, the start of the subject. Without a prefix, a
 * title keeps its own type. If it has none, it gets `chore`, which causes no release, unless it
 * starts with "Fix".
 */
export function conventionalTitle(title: string, prefix: string): string {
  if (prefix !== '') return isTypePrefix(prefix) ? description(title) : title;
  const [, type, scope, rest] = TYPED_TITLE.exec(title) ?? [];
  if (type !== undefined) return `${type.toLowerCase()}${scope}: ${description(rest!)}`;
  return `${/^fix /i.test(title) ? 'fix' : 'chore'}: ${description(title)}`;
}

/** Whether the text is a type with its colon, such as `fix(api): `. */
export function isTypePrefix(text: string): boolean {
  return TYPE_PREFIX.test(text);
}

/**
 * A description must not start with a capital or end with a full stop. A name such as `API` or
 * `PROJ-12` is quoted instead.
 */
function description(title: string): string {
  const text = title.replace(/(?<=[^. ])[. ]*\.$/, '');
  const [word, initial, rest] = /^([\p{Lu}\p{Lt}])((?:\S*[\p{L}\p{N}])?)/u.exec(text) ?? [];
  if (word === undefined) return text;
  const isName = /[\p{Lu}\p{N}]/u.test(rest!);
  return (isName ? `\`${word}\`` : initial!.toLowerCase() + rest!) + text.slice(word.length);
}
