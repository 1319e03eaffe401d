/**
 * Finds the methods in a Java file, each with the edit that makes it return an empty value
 * immediately. Verification uses this to test whether a change's tests depend on its new methods.
 */
import { sourceViews } from '../core/screening/source-views.ts';
import {
  bodyLines,
  closingBracket,
  insertion,
  type SourceFunction,
  splitTypes,
} from './functions.ts';

/**
 * Words that cannot be a return type. They precede a constructor, record, anonymous class or
 * statement instead.
 */
const NOT_A_TYPE = /^(?:public|protected|private|new|record|else|do|return|@\w+)$/;
const STATEMENT = /^(?:if|for|while|switch|catch|try|synchronized)$/;
const EMPTY_VALUES: readonly (readonly [RegExp, string])[] = [
  [/^void$/, ''],
  [/^boolean$/, ' false'],
  [/^(?:byte|short|char|int|long|float|double)$/, ' 0'],
];

/**
 * Overloads are distinguished by their parameter types. Methods of an anonymous class inside a
 * method are not listed.
 */
export function javaFunctions(source: string): SourceFunction[] {
  // `text` has the comments blanked out, and `code` the strings too. Both keep the original
  // offsets.
  const { text, code } = sourceViews(source, 'c');
  const found: SourceFunction[] = [];
  const header = /(?=[\w$])(?<=(@?[\w$]+|(?<!-)>|\])\s+)([\w$]+)\s*\(/g;
  const body = /\s*(?:throws\s[^{;]*)?\{/y;
  let codeOutsideMethods = '';
  let previousEnd = 0;

  for (let match = header.exec(code); match !== null; match = header.exec(code)) {
    const [, type = '', name = ''] = match;
    const end = closingBracket(code, header.lastIndex - 1);
    body.lastIndex = end + 1;
    const cannotBeMethod = end < 0 || NOT_A_TYPE.test(type) || STATEMENT.test(name);
    if (cannotBeMethod || !body.test(code)) continue;
    const close = closingBracket(code, body.lastIndex - 1);
    // Skip generic constructors, whose closing `>` looks like the end of a return type.
    if (close < 0 || (/^[A-Z]/.test(name) && code.includes(`class ${name}`))) continue;

    const parameters = code.slice(header.lastIndex, end);
    const types = splitTypes(parameters).map((parameter) =>
      parameter.replaceAll(/\bfinal\b|[\w$]+$|\s/g, ''),
    );
    const value = EMPTY_VALUES.find(([pattern]) => pattern.test(type))?.[1] ?? ' null';
    found.push({
      name,
      key: `${name}(${types.join()})`,
      body: text.slice(body.lastIndex, close),
      parameters,
      edits: [
        insertion(
          body.lastIndex,
          ` if (true) return${value};`,
          bodyLines(source, body.lastIndex, ['if (Boolean.TRUE) {', `\treturn${value};`, '}']),
        ),
      ],
    });
    codeOutsideMethods += code.slice(previousEnd, match.index);
    header.lastIndex = previousEnd = close;
  }

  // A method that a static initializer calls gets no edits, because the class needs it to load.
  const initializers =
    (codeOutsideMethods + code.slice(previousEnd)).match(
      /\bstatic\b(?:\s*\{[^}]*|[^;{}()=]*=[^;]*)/g,
    ) ?? [];
  const calledOnLoad = new Set(initializers.join(';').match(/(?<![\w$.])[\w$]+(?=\()/g));
  return found.map((each) => (calledOnLoad.has(each.name) ? { ...each, edits: [] } : each));
}
