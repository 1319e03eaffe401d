/**
 * Instruments a source file so that every function call reports its arguments, `this` and result.
 * Line numbers are preserved, directives stay first, and parameter lists are untouched so that
 * `length` and defaults do not change. The reports go to the global `__skeinRecorder`, defined in
 * recorder-runtime.ts, which the instrumented file loads itself.
 */
import type classic from 'typescript-classic';
import {
  listClasses,
  listFunctions,
  isFunction,
  valueParameters,
  type FunctionNode,
} from './functions.ts';

type TypeScript = typeof classic;

export interface Instrumented {
  readonly text: string;
  readonly functions: number;
}

export interface InstrumentOptions {
  /**
   * The id of the file's first function. Later functions get consecutive ids. `firstClass` does the
   * same for classes.
   */
  readonly firstFunction: number;
  readonly firstClass: number;
  /** Absolute path of the recorder runtime. */
  readonly runtime: string;
  readonly module: boolean;
}

interface Insertion {
  readonly at: number;
  /** Negative for text that closes a wrapper, positive for text that opens one, and 0 otherwise. */
  readonly order: number;
  readonly text: string;
}

/**
 * Wraps each function body in `try`/`catch`/`finally`, with calls to the recorder: `enter` at the
 * start, `gave` around each returned value, `threw` on an exception and `leave` at the end. Each
 * class registers itself through `owns`. An arrow function has no `arguments`, so its parameters
 * are listed by name, with `unseen` in place of a destructured one.
 *
 * Returns null if the file does not parse or is already instrumented.
 */
export function instrument(
  ts: TypeScript,
  path: string,
  text: string,
  options: InstrumentOptions,
): Instrumented | null {
  const source = ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true);
  if (text.includes('__skeinRecorder') || syntaxErrors(source) > 0) return null;

  const edits: Insertion[] = [];
  const insert = (at: number, order: number, added: string): void =>
    void edits.push({ at, order, text: added });

  const afterShebang = text.startsWith('#!') ? text.indexOf('\n') + 1 : 0;
  insert(afterDirectives(ts, source.statements, afterShebang), 0, `;${loadRuntime(options)}`);

  const functions = listFunctions(ts, source);
  functions.forEach((node, index) => {
    if (shadowsArguments(ts, node)) return;

    const number = options.firstFunction + index;
    const body = node.body!;
    const name = `__s${number}`;
    const hasOwnArguments = !ts.isArrowFunction(node);
    const values = hasOwnArguments ? 'arguments' : parameterValues(ts, node);

    // Do not report `this` in a constructor. It is unavailable before `super()`, and not needed
    // anyway.
    const self = hasOwnArguments && !ts.isConstructorDeclaration(node) ? 'this' : 'undefined';
    const target =
      ts.isFunctionDeclaration(node) || ts.isFunctionExpression(node) ? 'new.target' : 'undefined';
    const enter = `const ${name}=__skeinRecorder.enter(${number},${values},${self},${target});try{`;
    const leave = `}catch(__e){__skeinRecorder.threw(${name});throw __e}finally{__skeinRecorder.leave(${name})}`;

    if (ts.isBlock(body)) {
      const open = afterDirectives(ts, body.statements, body.getStart(source) + 1);
      if (open === body.end - 1) {
        insert(open, 1, ` ;${enter}${leave}`);
      } else {
        insert(open, 1, ` ;${enter}`);
        insert(body.end - 1, -1, leave);
      }
      for (const expression of returnedExpressions(ts, body)) {
        insert(expression.getStart(source), 2, `__skeinRecorder.gave(${name},(`);
        insert(expression.end, -2, '))');
      }
    } else {
      insert(body.getStart(source), 1, `{${enter}return __skeinRecorder.gave(${name},(`);
      insert(body.end, -1, `))${leave}}`);
    }
  });

  listClasses(ts, source).forEach((node, index) => {
    const open = source.text.indexOf('{', node.members.pos - 1);
    insert(open + 1, 0, `static{__skeinRecorder.owns(this,${options.firstClass + index})}`);
  });

  return { text: applyInsertions(text, edits), functions: functions.length };
}

function loadRuntime({ module, runtime }: InstrumentOptions): string {
  if (module) return `import ${JSON.stringify(`file://${runtime}`)};`;
  return `require(${JSON.stringify(runtime)});`;
}

/** Returns the source of an array with the values of a function's parameters. */
function parameterValues(ts: TypeScript, node: FunctionNode): string {
  const values = valueParameters(ts, node).map(({ name, dotDotDotToken }) => {
    if (!ts.isIdentifier(name)) return '__skeinRecorder.unseen';
    return dotDotDotToken === undefined ? name.text : `...${name.text}`;
  });
  return `[${values.join(',')}]`;
}

function applyInsertions(text: string, edits: readonly Insertion[]): string {
  // At the same offset, closing text goes before opening text, and inner closings before outer
  // ones.
  const sequence = edits.map((edit, index) => ({ ...edit, index }));
  sequence.sort(
    (a, b) =>
      a.at - b.at ||
      Math.sign(a.order) - Math.sign(b.order) ||
      (a.order < 0 ? b.index - a.index : a.index - b.index),
  );

  let out = '';
  let last = 0;
  for (const { at, text: added } of sequence) {
    out += text.slice(last, at) + added;
    last = at;
  }
  return out + text.slice(last);
}

function syntaxErrors(source: classic.SourceFile): number {
  return (
    (source as unknown as { parseDiagnostics?: readonly unknown[] }).parseDiagnostics?.length ?? 0
  );
}

function afterDirectives(
  ts: TypeScript,
  statements: readonly classic.Statement[],
  start: number,
): number {
  let at = start;
  for (const statement of statements) {
    if (!ts.isExpressionStatement(statement) || !ts.isStringLiteral(statement.expression)) break;
    at = statement.end;
  }
  return at;
}

function returnedExpressions(ts: TypeScript, body: classic.Block): classic.Expression[] {
  const found: classic.Expression[] = [];
  const visit = (node: classic.Node): void => {
    if (isFunction(ts, node) || ts.isClassStaticBlockDeclaration(node)) return;
    if (ts.isReturnStatement(node) && node.expression !== undefined) found.push(node.expression);
    ts.forEachChild(node, visit);
  };
  ts.forEachChild(body, visit);
  return found;
}

/** Whether a parameter or variable named `arguments` shadows the built-in one. */
function shadowsArguments(ts: TypeScript, node: FunctionNode): boolean {
  let hidden = false;
  const visit = (inner: classic.Node): void => {
    const isDeclaration = ts.isParameter(inner) || ts.isVariableDeclaration(inner);
    if (isDeclaration && inner.name.getText() === 'arguments') hidden = true;
    if (!hidden) ts.forEachChild(inner, visit);
  };
  visit(node);
  return hidden;
}
