/**
 * The requests that the compiler service of the `types` and `type-errors` goals handles, and their
 * implementation:
 *
 * - `diagnose` lists a package's compiler errors.
 * - `annotate` returns a file's text with types added.
 * - `judge` compares a changed checkout with its `base` checkout, and lists reasons to reject the
 *   change.
 * - `untrue` finds existing annotations that the tests contradict.
 *
 * A "recording" holds the values that each function received during the package's tests. An error
 * is "closed" if a change removes it, and "opened" if a change introduces it. The same code runs in
 * the service (service.ts) and, as a fallback, in the client's own process. Compilers are cached by
 * package and mode, and diagnostics by the content of the sources.
 */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { adoptProposals, diffErrors } from './adopt.ts';
import { Compiler, type Coverage, type Diagnosis, type PackageScope } from './compiler.ts';
import { cpuNow } from './cpu-time.ts';
import { codeHash, codeOffset, listFunctions, valueParameters } from './functions.ts';
import { applySafeFixes } from './safe-fixes.ts';
import { proposeFromRecording, proposeFromUsage } from './propose.ts';
import type { Recording } from './record.ts';
import { accepts, primitivePart } from './shapes.ts';
import {
  classMatcher,
  parameterShape,
  validateNewTypes,
  collectAnnotations,
  type TypeAnnotation,
} from './type-validation.ts';

/**
 * Where proposed types come from: `infer` uses the way the code uses a value, and `recorder` uses
 * the recording.
 */
export type Agent = 'infer' | 'recorder';

export type CompilerRequest =
  | { readonly op: 'diagnose'; readonly scope: PackageScope; readonly coverage: boolean }
  | {
      readonly op: 'annotate';
      readonly scope: PackageScope;
      readonly agent: Agent;
      readonly file: string;
      /** Absolute path of the values recorded during the tests, or null if there are none. */
      readonly recording: string | null;
      readonly cpuMsMax: number;
    }
  | {
      readonly op: 'judge';
      readonly scope: PackageScope;
      readonly base: string;
      readonly recording: string | null;
    }
  | { readonly op: 'untrue'; readonly scope: PackageScope; readonly recording: string };

export interface DiagnoseAnswer extends Diagnosis {
  readonly coverage: Coverage | null;
}
export interface AnnotateAnswer {
  readonly text: string;
  readonly closed: readonly string[];
  /** The number of proposed annotations that were written. */
  readonly kept: number;
  /** The reason for each proposal that was dropped. */
  readonly dropped: readonly string[];
}
export interface JudgeVerdict {
  readonly closed: readonly string[];
  readonly refused: readonly { readonly rule: string; readonly detail: string }[];
  /** Sources that differ from the base. */
  readonly changed: readonly string[];
}
export interface UntrueAnswer {
  readonly found: readonly {
    readonly path: string;
    readonly line: number;
    readonly says: string;
  }[];
}

export interface CompilerResponses {
  readonly diagnose: DiagnoseAnswer;
  readonly annotate: AnnotateAnswer;
  readonly judge: JudgeVerdict;
  readonly untrue: UntrueAnswer;
}

/**
 * The number of cached compilers. One for a large package uses about 300 MB. Four allow two
 * packages, each in both modes: `strict` (forced strict checking) and `own` (the package's own
 * tsconfig.json).
 */
const COMPILERS_MAX = 4;
const DIAGNOSES_MAX = 64;
const NOT_RECORDED = 'the code changed since its values were recorded';
const OPENED_SHOWN = 5;

const compilers = new Map<string, Compiler>();
const diagnoses = new Map<string, Diagnosis>();
const annotations = new Map<string, AnnotateAnswer>();

function openCompiler(scope: PackageScope): Compiler {
  const key = JSON.stringify([scope.package, scope.mode]);
  const cached = compilers.get(key);
  if (cached !== undefined) {
    compilers.delete(key);
    compilers.set(key, cached);
    cached.open(scope);
    return cached;
  }
  const created = new Compiler(scope);
  compilers.set(key, created);
  for (const oldest of [...compilers.keys()].slice(
    0,
    Math.max(0, compilers.size - COMPILERS_MAX),
  )) {
    compilers.delete(oldest);
  }
  return created;
}

/** Returns a cache key that is equal for checkouts whose in-scope files are equal. */
function contentKey(compiler: Compiler, scope: PackageScope): string {
  const hash = createHash('sha256').update(JSON.stringify([scope.package, scope.mode]));
  for (const path of scope.files) hash.update(`${path}\0${compiler.text(path)}\0`);
  return hash.digest('hex');
}

function cachedDiagnosis(compiler: Compiler, scope: PackageScope): Diagnosis {
  const key = contentKey(compiler, scope);
  const cached = diagnoses.get(key);
  if (cached !== undefined) return cached;
  const created = compiler.diagnose();
  diagnoses.set(key, created);
  for (const oldest of [...diagnoses.keys()].slice(
    0,
    Math.max(0, diagnoses.size - DIAGNOSES_MAX),
  )) {
    diagnoses.delete(oldest);
  }
  return created;
}

const readRecording = (path: string | null): Recording | null =>
  path === null ? null : (JSON.parse(readFileSync(path, 'utf8')) as Recording);

export function handleRequest<Q extends CompilerRequest>(request: Q): CompilerResponses[Q['op']] {
  return dispatch(request) as CompilerResponses[Q['op']];
}

function dispatch(request: CompilerRequest): CompilerResponses[CompilerRequest['op']] {
  switch (request.op) {
    case 'diagnose': {
      const compiler = openCompiler(request.scope);
      return {
        ...cachedDiagnosis(compiler, request.scope),
        coverage: request.coverage ? compiler.coverage() : null,
      };
    }
    case 'annotate':
      return annotate(request);
    case 'judge':
      return judge(request);
    case 'untrue':
      return findContradictions(request);
  }
}

function annotate({
  scope,
  agent,
  file,
  recording,
  cpuMsMax,
}: Extract<CompilerRequest, { op: 'annotate' }>): AnnotateAnswer {
  const deadline = cpuNow() + cpuMsMax;
  const hasTime = (): boolean => cpuNow() < deadline;
  const compiler = openCompiler(scope);
  // Cache the result, because the probe makes this request to decide whether to create a task, and
  // the agent then repeats it.
  const key = JSON.stringify([contentKey(compiler, scope), agent, file, recording]);
  const cached = annotations.get(key);
  if (cached !== undefined) return cached;
  const recorded = readRecording(recording)?.files[file] ?? null;
  const validRecording =
    recorded !== null && recorded.code === codeHash(compiler.ts, file, compiler.text(file))
      ? recorded
      : null;
  if (agent === 'recorder' && validRecording === null) {
    return { text: compiler.text(file), closed: [], kept: 0, dropped: [NOT_RECORDED] };
  }
  const proposals =
    agent === 'recorder'
      ? proposeFromRecording(compiler, file, validRecording!, scope.package)
      : proposeFromUsage(compiler, file);
  const adopted = adoptProposals(compiler, file, proposals, validRecording, scope.package, hasTime);
  // Under the package's own settings, the `infer` agent also applies safe fixes for other errors.
  const withFixes =
    agent === 'infer' && scope.mode === 'own'
      ? applySafeFixes(compiler, file, adopted.text, hasTime)
      : { text: adopted.text, closed: [] };
  const created: AnnotateAnswer = {
    text: withFixes.text,
    closed: [...adopted.closed, ...withFixes.closed],
    kept: adopted.kept.length,
    dropped: adopted.dropped.map(({ because }) => because),
  };
  // A result that ran into the deadline may be incomplete, so it is not cached.
  if (hasTime()) annotations.set(key, created);
  for (const oldest of [...annotations.keys()].slice(
    0,
    Math.max(0, annotations.size - DIAGNOSES_MAX),
  )) {
    annotations.delete(oldest);
  }
  return created;
}

/**
 * Rejects a change that introduces errors (rule `noise`), breaks a rule of `validateNewTypes`, or
 * adds an annotation that has no effect (rule `needless`).
 */
function judge({
  scope,
  base,
  recording,
}: Extract<CompilerRequest, { op: 'judge' }>): JudgeVerdict {
  const before = openCompiler({ ...scope, workspace: base });
  const baseDiagnosis = cachedDiagnosis(before, scope);
  const texts = new Map(scope.files.map((path) => [path, before.text(path)]));
  const compiler = openCompiler(scope);
  const currentDiagnosis = cachedDiagnosis(compiler, scope);
  const { closed, opened } = diffErrors(baseDiagnosis, currentDiagnosis);
  const changed = scope.files.filter((path) => texts.get(path) !== compiler.text(path));
  const refused: { rule: string; detail: string }[] = opened
    .slice(0, OPENED_SHOWN)
    .map(({ path, line, code, message }) => ({
      rule: 'noise',
      detail: `${path}:${line}: new error TS${code}: ${message}`,
    }));
  const recorded = readRecording(recording);
  const closedAt = new Set(
    baseDiagnosis.items
      .filter(({ key }) => closed.includes(key))
      .map(({ path, at }) => `${path} ${at}`),
  );
  for (const path of changed) {
    const { added, refused: violations } = validateNewTypes(
      compiler,
      path,
      texts.get(path)!,
      recorded?.files[path] ?? null,
      scope.package,
    );
    refused.push(...violations.map(({ rule, detail }) => ({ rule, detail })));
    if (opened.length > 0 || violations.length > 0) continue;
    for (const type of added) {
      if (
        !closesError(compiler, path, type, closedAt) &&
        isNeedless(compiler, path, type, currentDiagnosis)
      ) {
        refused.push({
          rule: 'needless',
          detail: `${path}:${type.line}: ${type.name} is already inferred, and the annotation fixes no error`,
        });
      }
    }
  }
  return { closed: opened.length > 0 ? [] : closed, refused, changed };
}

/**
 * Whether the annotation is on a parameter at which an error was closed. `index` is negative for
 * annotations that are not on a parameter.
 */
function closesError(
  compiler: Compiler,
  path: string,
  type: TypeAnnotation,
  closedAt: ReadonlySet<string>,
): boolean {
  const source = compiler.source(path)!;
  if (type.index < 0) return false;
  const start = type.declaration.getStart(source);
  return closedAt.has(`${path} ${codeOffset(compiler.ts, source, start)}`);
}

/** Whether removing this one annotation causes no new errors. */
function isNeedless(
  compiler: Compiler,
  path: string,
  type: TypeAnnotation,
  currentDiagnosis: Diagnosis,
): boolean {
  const { ts } = compiler;
  const source = compiler.source(path)!;
  const { text } = source;
  const tag = ts.findAncestor(
    type.node,
    (node) => node.parent !== undefined && ts.isJSDoc(node.parent),
  );
  let without: string;
  if (tag !== undefined && ts.isJSDoc(tag.parent)) {
    const block = tag.parent;
    const from = (block.tags?.length ?? 0) <= 1 ? block.pos : tag.pos;
    const to = (block.tags?.length ?? 0) <= 1 ? block.end : tag.end;
    without = text.slice(0, from) + text.slice(to);
    if ((block.tags?.length ?? 0) > 1 && !text.slice(from, to).includes('\n')) {
      without = `${text.slice(0, from)}${text.slice(to)}`;
    }
  } else {
    const colon = text.lastIndexOf(':', type.node.getStart(source));
    without =
      text.slice(0, text[colon - 1] === '?' ? colon - 1 : colon) + text.slice(type.node.end);
  }
  compiler.override(path, without);
  const after = compiler.diagnose();
  compiler.override(path, null);
  return diffErrors(currentDiagnosis, after).opened.length === 0;
}

/**
 * Finds existing annotations that values recorded during the tests contradict. Reports only
 * definite contradictions.
 */
function findContradictions({
  scope,
  recording,
}: Extract<CompilerRequest, { op: 'untrue' }>): UntrueAnswer {
  const compiler = openCompiler(scope);
  const { ts } = compiler;
  const recorded = readRecording(recording)!;
  const found: { path: string; line: number; says: string }[] = [];
  const isSameClass = classMatcher(compiler);
  const { strict = false, strictNullChecks = strict } = compiler.program.getCompilerOptions();

  for (const path of scope.files) {
    const source = compiler.source(path);
    const evidence = recorded.files[path];
    if (
      source === undefined ||
      evidence === undefined ||
      evidence.code !== codeHash(ts, path, source.text)
    ) {
      continue;
    }

    const checker = compiler.program.getTypeChecker();
    const functions = listFunctions(ts, source);
    for (const type of collectAnnotations(ts, source).declared) {
      const recordedCalls = evidence.functions[type.place];
      // Check only parameters. Skip types that are built from several JSDoc tags, and JSDoc's
      // nullable `?T`, because their authors may mean something other than the compiler assumes.
      if (
        type.index < 0 ||
        ts.isJSDocTypeLiteral(type.node) ||
        ts.isJSDocNullableType(type.node) ||
        recordedCalls === null ||
        recordedCalls === undefined
      ) {
        continue;
      }

      const node = functions[type.place]!;
      const parameter = valueParameters(ts, node)[type.index]!;
      const declared = checker.getTypeAtLocation(parameter);
      const shape = primitivePart(
        parameterShape(ts, node, type.index, recordedCalls),
        strictNullChecks,
      );
      const { answer: isAccepted, because } = accepts(ts, checker, declared, shape, isSameClass);
      if (isAccepted === 'no') {
        found.push({
          path,
          line: type.line,
          says: `${type.name} is annotated as ${type.node.getText(source)}, the tests pass ${because}`,
        });
      }
    }
  }

  return { found };
}
