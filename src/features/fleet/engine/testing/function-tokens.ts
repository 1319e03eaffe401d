/**
 * Splits the text of a JavaScript function into tokens, and finds the functions that are nested in
 * it, without a parser.
 */
import jsTokens from 'js-tokens';

const SKIPPED = /^(?:WhiteSpace|LineTerminatorSequence|\w+Comment)$/;
const CONTROL_KEYWORD = /^(?:if|for|await|while|switch|catch|with)$/;
/** Keywords after which, or before which, an expression continues across a line break. */
const OPERATOR_KEYWORD = /^(?:await|new|typeof|void|delete|async|in|instanceof)$/;

export interface Token {
  /**
   * Strings, regular expressions and numbers are `0`. The parts of a template are `${`, `,` and
   * `}$`.
   */
  readonly text: string;
  readonly offset: number;
  readonly isName: boolean;
  readonly startsLine: boolean;
  /**
   * The index of the innermost bracket that is open here, or -1. For a closing bracket, that of its
   * opening one.
   */
  readonly opener: number;
  /** For an opening bracket: the index of its closing one. */
  closer?: number;
}

/** The tokens of a function or a class, from `start` to `end` inclusive. */
export interface FunctionRange {
  readonly start: number;
  readonly end: number;
  /** The index of the first token of the parameters. */
  readonly parameters: number;
  /** The name under which it is declared or assigned. */
  readonly name: string | undefined;
}

export function tokenize(source: string): Token[] {
  const tokens: Token[] = [];
  const open: number[] = [];
  let offset = 0;
  let startsLine = false;
  for (const { type, value } of jsTokens(source)) {
    if (SKIPPED.test(type)) {
      startsLine ||= value.includes('\n');
    } else {
      const isName = type === 'IdentifierName';
      const text = isName || type === 'Punctuator' ? value : (TEMPLATE_PARTS[type] ?? '0');
      const opener = open.at(-1) ?? -1;
      if (isCloser(text) && opener >= 0) tokens[open.pop()!]!.closer = tokens.length;
      if (text === '(' || text === '[' || text === '{' || text === '${') open.push(tokens.length);
      tokens.push({ text, offset, isName, startsLine, opener });
      startsLine = false;
    }
    offset += value.length;
  }
  return tokens;
}

/**
 * Every function and class, in the order in which they start. An outer one precedes those inside
 * it.
 */
export function findFunctions(tokens: readonly Token[]): FunctionRange[] {
  const text = (index: number): string => tokens[index]?.text ?? '';
  const ranges: FunctionRange[] = [];
  const add = (first: number, end: number, parameters: number, declaredName?: string): void => {
    const start = text(first - 1) === 'async' ? first - 1 : first;
    const isAssigned = text(start - 1) === '=' && text(start - 3) !== '.';
    ranges.push({ start, end, parameters, name: isAssigned ? text(start - 2) : declaredName });
  };
  for (const [index, token] of tokens.entries()) {
    const parameters = text(index - 1) === ')' ? tokens[index - 1]!.opener : index - 1;
    if (token.text === '=>') {
      const end =
        text(index + 1) === '{'
          ? (tokens[index + 1]!.closer ?? index)
          : expressionEnd(tokens, index + 1);
      add(parameters, end, parameters);
    } else if (
      token.text === '{' &&
      text(index - 1) === ')' &&
      !CONTROL_KEYWORD.test(text(parameters - 1))
    ) {
      const name = text(parameters - 1);
      const isDeclared = text(parameters - 2) === 'function';
      add(
        Math.max(0, parameters - (isDeclared ? 2 : 1)),
        token.closer ?? index,
        parameters,
        isDeclared ? name : undefined,
      );
    } else if (
      token.text === 'class' &&
      text(index - 1) !== '.' &&
      (text(index + 1) === '{' || tokens[index + 1]?.isName)
    ) {
      const body = tokens.find(
        (one, at) => at > index && one.text === '{' && one.opener === token.opener,
      );
      add(index, body?.closer ?? index, index);
    }
  }
  return ranges.toSorted((a, b) => a.start - b.start || b.end - a.end);
}

/** The index of the first token of each element between a bracket and its closing one. */
export function listElements(tokens: readonly Token[], bracket: number): number[] {
  const starts = [bracket + 1];
  const end = tokens[bracket]?.closer ?? bracket;
  for (let index = bracket + 1; index < end; index = (tokens[index]!.closer ?? index) + 1) {
    if (tokens[index]!.text === ',') starts.push(index + 1);
  }
  return starts.filter((start) => start < end);
}

const TEMPLATE_PARTS: Readonly<Record<string, string>> = {
  TemplateHead: '${',
  TemplateMiddle: ',',
  TemplateTail: '}$',
};

function isCloser(text: string): boolean {
  return text === ')' || text === ']' || text === '}' || text === '}$';
}

/** The index of the last token of the expression that starts at `start`. */
function expressionEnd(tokens: readonly Token[], start: number): number {
  let conditions = 0;
  for (let index = start; index < tokens.length; index = (tokens[index]!.closer ?? index) + 1) {
    const { text, isName, startsLine } = tokens[index]!;
    const previous = tokens[index - 1]!;
    if (text === '?') conditions += 1;
    if (text === ',' || text === ';' || isCloser(text) || (text === ':' && (conditions -= 1) < 0)) {
      return index - 1;
    }
    // In code without semicolons, a name on a new line starts a statement if the expression before
    // it is complete.
    const isComplete = previous.isName
      ? !OPERATOR_KEYWORD.test(previous.text)
      : /^(?:[)\]}0]|\}\$|\+\+|--)$/.test(previous.text);
    if (startsLine && isName && isComplete && text !== 'in' && text !== 'instanceof') {
      return index - 1;
    }
  }
  return tokens.length - 1;
}
