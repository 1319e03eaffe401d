/**
 * Evaluates the expressions of GitHub Actions, in contexts where some values are known only while
 * CI runs.
 */
import { data, Evaluator, Lexer, Parser } from '@actions/expressions';
import type { ContextAccess, IndexAccess, Logical } from '@actions/expressions/ast';
import { isRecord } from '../../../../../../core/kernel/copy.ts';
import type { Table } from '../../../../workspace/io/environment/install/files.ts';

/** Stands for a value that only CI knows, in a context and in a result. */
export const UNKNOWN = '\0unknown';

const EXPRESSION = /\$\{\{((?:'[^']*'|[^'])*?)\}\}/g;
const STATUS = { success: true, always: true, failure: false, cancelled: false };
const FUNCTIONS = [
  ...Object.entries(STATUS).map(([name, value]) => ({
    name,
    minArgs: 0,
    maxArgs: 0,
    call: () => new data.BooleanData(value),
  })),
  { name: 'hashfiles', minArgs: 1, maxArgs: 255, call: () => new data.StringData('hash') },
];

class UnknownValue extends Error {}

class PartialEvaluator extends Evaluator {
  override visitContextAccess(access: ContextAccess): data.ExpressionData {
    return requireKnown(super.visitContextAccess(access));
  }

  override visitIndexAccess(access: IndexAccess): data.ExpressionData {
    return requireKnown(super.visitIndexAccess(access));
  }

  /** A conjunction with a false part is false, whatever its unknown parts are. */
  override visitLogical(logical: Logical): data.ExpressionData {
    for (const part of logical.operator.lexeme === '&&' ? logical.args : []) {
      const value = attempt(() => this.eval(part));
      if (value !== undefined && !isTruthy(toPlain(value))) return value;
    }
    return super.visitLogical(logical);
  }
}

/** Returns the value of an expression without its braces, or `UNKNOWN`. */
export function evaluate(expression: string, contexts: Table): unknown {
  const result = attempt(() => {
    const { tokens } = new Lexer(expression).lex();
    const parsed = new Parser(tokens, Object.keys(contexts), FUNCTIONS).parse();
    const values = JSON.parse(JSON.stringify(contexts), data.reviver) as data.Dictionary;
    return new PartialEvaluator(
      parsed,
      values,
      new Map(FUNCTIONS.map((each) => [each.name, each])),
    ).evaluate();
  });
  return result === undefined ? UNKNOWN : toPlain(result);
}

/**
 * Replaces the expressions in a text. `unknown` gives the text for one whose value only CI knows.
 */
export function interpolate(
  text: string,
  contexts: Table,
  unknown: (expression: string) => string = () => UNKNOWN,
): string {
  return text.replaceAll(EXPRESSION, (_, expression: string) => {
    const value = evaluate(expression, contexts) ?? '';
    const result = typeof value === 'string' ? value : JSON.stringify(value);
    return result.includes(UNKNOWN) ? unknown(expression.trim()) : result;
  });
}

/**
 * Replaces the expressions in a YAML value. A text that is one expression becomes its value, which
 * may be a list or a mapping.
 */
export function resolve(value: unknown, contexts: Table): unknown {
  if (Array.isArray(value)) return value.map((item) => resolve(item, contexts));
  if (isRecord(value)) {
    return Object.fromEntries(
      Object.entries(value).map(([key, item]) => [key, resolve(item, contexts)]),
    );
  }
  if (typeof value !== 'string') return value;
  const [only] = value.matchAll(EXPRESSION);
  return only?.[0] === value.trim() ? evaluate(only[1]!, contexts) : interpolate(value, contexts);
}

/** Whether an `if` may be true. One that depends on an unknown value may be. */
export function mayHold(condition: unknown, contexts: Table): boolean {
  if (typeof condition !== 'string') return condition !== false;
  return isTruthy(
    condition.includes('${{') ? resolve(condition, contexts) : evaluate(condition, contexts),
  );
}

const isTruthy = (value: unknown): boolean => Boolean(value);
const toPlain = (value: data.ExpressionData): unknown =>
  JSON.parse(JSON.stringify(value, data.replacer));

function requireKnown(value: data.ExpressionData): data.ExpressionData {
  if (value instanceof data.StringData && value.value.includes(UNKNOWN)) throw new UnknownValue();
  return value;
}

/**
 * An expression that is invalid, or that fails, is as unknown as one that reads an unknown value.
 */
function attempt<T>(compute: () => T): T | undefined {
  try {
    return compute();
  } catch {
    return undefined;
  }
}
