/**
 * Blanks the type annotations of Python and TypeScript. It recognises only forms that cannot be
 * mistaken for expressions, so an unusual annotation stays and counts as code. The input must have
 * no comments, and no brackets inside strings.
 */
import { blankSpans, findOutsideBrackets } from './brackets.ts';

type Span = [start: number, end: number];

export function withoutPythonTypes(code: string): string {
  const spans: Span[] = [];
  for (const { index, 0: head } of code.matchAll(/\bdef \w+\(/g)) {
    const close = findOutsideBrackets(code, index + head.length, '');
    spans.push(...parameterTypes(code, index + head.length, false));
    if (/^\s*->/.test(code.slice(close + 1, close + 10))) {
      spans.push([close + 1, findOutsideBrackets(code, close + 1, ':')]);
    }
  }
  for (const { index, 0: whole, 1: name } of code.matchAll(
    /^( *(?!(?:else|try|finally|except)\b)[\w.]+): [\w.]+(?:\[[^=\n]*\])?(?: \| [\w.]+)*(?= = )/gm,
  )) {
    spans.push([index + name!.length, index + whole.length]);
  }
  for (const { index, 0: head } of code.matchAll(/^if (?:\w+\.)?TYPE_CHECKING:/gm)) {
    spans.push([index, index + head.length]);
  }
  return blankSpans(code, spans);
}

export function withoutTypeScriptTypes(code: string): string {
  const spans: Span[] = [];
  for (const { index } of code.matchAll(/\(\s*(?:\.\.\.)?[\w$]+\??[:,]/g)) {
    spans.push(...parameterTypes(code, index + 1, true));
  }
  for (const { index, 0: type } of code.matchAll(/(?<=\)): [\w$.<>[\]|&, ]{1,200}?(?= \{| =>)/g)) {
    spans.push([index, index + type.length]);
  }
  for (const { index, 0: head } of code.matchAll(/\b(?:const|let|var) [\w$]+(?=:)/g)) {
    spans.push([index + head.length, findOutsideBrackets(code, index + head.length, '=;\n', true)]);
  }
  for (const { index, 1: keyword } of code.matchAll(
    /^(?:export )?(?:declare )?(interface|type) [\w$]+/gm,
  )) {
    let end = findOutsideBrackets(code, index, ';\n', true);
    // A union may continue on the following lines.
    if (keyword === 'type') {
      while (/^\n[ \t]+\S/.test(code.slice(end, end + 40))) {
        end = findOutsideBrackets(code, end + 1, ';\n', true);
      }
    }
    spans.push([index, code[end] === ';' ? end + 1 : end]);
  }
  return blankSpans(code, spans);
}

/** Returns the annotations in the parameter list whose first parameter starts at `from`. */
function parameterTypes(code: string, from: number, hasGenerics: boolean): Span[] {
  const spans: Span[] = [];
  for (let at = from; ; at += 1) {
    const name = /^\s*(?:\*{1,2}|\.\.\.)?[\w$]+(?=\??:)/.exec(code.slice(at, at + 200));
    if (name !== null) {
      const start = at + name[0].length;
      spans.push([start, (at = findOutsideBrackets(code, start, ',=', hasGenerics))]);
    }
    at = findOutsideBrackets(code, at, ',');
    if (code[at] !== ',') return spans;
  }
}
