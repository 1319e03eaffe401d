/**
 * Finds stubs in new code: functions that fail with "not implemented", or that return a constant
 * next to a comment such as "TODO".
 *
 * A `NewCode` has three views of a file's lines: `raw` is the source, `text` has no comments, and
 * `code` has no string content either. `added` lists the indexes of the new lines, and `at` is
 * always such a line index.
 */
import { describeLine, enclosingFunction, adjacentCodeLine, type NewCode } from './new-code.ts';

const FAILS = /^(throw|raise|panic!?\(|unimplemented!|return .*\b(errors\.New|Errorf|Err)\()/;
const NOT_IMPLEMENTED =
  /\b(not (yet )?implemented|unimplemented|implement me|todo)\b|\bNotImplemented(Error|Exception)/i;
const VALUE = String.raw`(nil|null|undefined|None|[tT]rue|[fF]alse|-?\d[\d.]*|" *|\[\]|\{\}|Ok\(\(\)\)|vec!\[\]|\w+::(new|default)\(\))`;
const CONSTANT = new RegExp(
  String.raw`^(pass|\.\.\.|\}|return;?|(return )?${VALUE}(, ${VALUE})*;?)$`,
);
const PLACEHOLDER_COMMENT =
  /(\/\/|#|\/\*|""").*\b(todo|fixme|stub(bed)?|placeholder|for now|not (yet )?implemented|(real|full|actual|proper) implementation|hard-?coded)\b/i;
const ASKS_FOR_STUBS = /\b(stubs?|scaffold\w*|skeletons?|placeholders?)\b/i;

/** Returns one message for each stub, or none if the task's text asks for stubs. */
export function stubsIn(file: NewCode, task: string): string[] {
  if (ASKS_FOR_STUBS.test(task)) return [];
  return file.added.flatMap((at) => {
    const isStub =
      /\btodo!\(/.test(file.code[at]!) ||
      throwsNotImplemented(file, at) ||
      returnsPlaceholder(file, at);
    return isStub ? describeLine(file, at, 'is a stub') : [];
  });
}

function throwsNotImplemented(file: NewCode, at: number): boolean {
  const text = file.text[at]!.trim();
  if (!FAILS.test(text) || !NOT_IMPLEMENTED.test(text) || !isUnconditional(file, at)) return false;
  // A Python method that raises `NotImplementedError` is usually abstract, so it counts only if the
  // line says "todo" or "yet".
  const isMethod =
    file.syntax === 'python' && /^\s/.test(file.code[enclosingFunction(file, at)!.at]!);
  return !isMethod || /\b(todo|yet)\b/i.test(text);
}

/**
 * Whether line `at` has a placeholder comment, with a constant on the same line or the next line of
 * code.
 */
function returnsPlaceholder(file: NewCode, at: number): boolean {
  if (!PLACEHOLDER_COMMENT.test(file.raw[at]!) || PLACEHOLDER_COMMENT.test(file.text[at]!)) {
    return false;
  }
  const line = file.code[at] === '' ? adjacentCodeLine(file, at, 1) : at;
  if (line < 0 || !CONSTANT.test(file.code[line]!.trim())) return false;
  // A finished function may also have such a comment before its last return. So require that the
  // function is new, and has at most one other line and no branch.
  const start = enclosingFunction(file, line)?.at;
  if (start === undefined || !file.added.includes(start)) return false;
  const body = file.code.slice(bodyStart(file, start), line).filter((code) => code !== '');
  return (
    body.length <= (file.code[line]!.trim() === '}' ? 0 : 1) &&
    !body.some((code) => /[{:]$/.test(code))
  );
}

/** Whether no branch or loop of the function precedes this line. */
function isUnconditional(file: NewCode, at: number): boolean {
  const start = enclosingFunction(file, at)?.at;
  return (
    start !== undefined &&
    !file.code.slice(bodyStart(file, start), at).some((code) => /[{:]$|\b(if|case)\b/.test(code))
  );
}

/** Returns the index of the first line after a declaration, which may span several lines. */
function bodyStart({ code }: NewCode, declaration: number): number {
  let at = declaration;
  while (at < code.length && !/[{:]$/.test(code[at]!)) at++;
  return at + 1;
}
