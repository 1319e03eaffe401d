/**
 * Selects which proposed type annotations to keep in a file. It writes them all, drops those that
 * cause new compiler errors or fail the validation rules in type-validation.ts, and repeats until
 * the program has no new errors. Both built-in agents that add types, `infer` and `recorder`, go
 * through this step. An error is "closed" if a change removes it, and "opened" if a change
 * introduces it.
 */
import type { Compiler, Diagnosis, CompilerError } from './compiler.ts';
import { codeOffset, listFunctions } from './functions.ts';
import { withTypes, type Proposal } from './annotate.ts';
import type { FileRecording } from './record.ts';
import { validateNewTypes } from './type-validation.ts';

export interface AdoptionResult {
  /** The annotated file, or the original text if the proposals fix no error. */
  readonly text: string;
  readonly kept: readonly Proposal[];
  readonly closed: readonly string[];
  readonly dropped: readonly { readonly proposal: Proposal; readonly because: string }[];
  /** The number of compiler passes that were used. */
  readonly verdicts: number;
}

/**
 * Limits the compiler passes per file. Dropping proposals one by one is slow in a large file, so at
 * the limit all remaining ones are dropped.
 */
const PASSES_MAX = 40;
const RETRIES_MAX = 12;

export interface ErrorDiff {
  readonly closed: readonly string[];
  readonly opened: readonly CompilerError[];
}

/**
 * Compares the errors before and after a type change. Returns the closed errors by key, and the
 * opened errors in full.
 *
 * Errors are matched by `at`, a position that ignores comments, types and whitespace. An error that
 * stays at its position with a different message is neither closed nor opened, because a more
 * precise type often changes the wording.
 */
export function diffErrors(before: Diagnosis, after: Diagnosis): ErrorDiff {
  const positionKey = ({ path, at }: CompilerError): string => `${path} ${at}`;
  const count = (items: readonly CompilerError[]): Map<string, number> => {
    const map = new Map<string, number>();
    for (const item of items) map.set(positionKey(item), (map.get(positionKey(item)) ?? 0) + 1);
    return map;
  };
  const keysBefore = new Set(before.items.map(({ key }) => key));
  const countsBefore = count(before.items);
  const countsAfter = count(after.items);
  const closed: string[] = [];
  const opened: CompilerError[] = [];
  for (const item of before.items) {
    const left = countsAfter.get(positionKey(item)) ?? 0;
    if (left > 0) countsAfter.set(positionKey(item), left - 1);
    else closed.push(item.key);
  }
  for (const item of after.items) {
    const left = countsBefore.get(positionKey(item)) ?? 0;
    if (left > 0) countsBefore.set(positionKey(item), left - 1);
    else opened.push(item);
  }
  // If the code itself changed, an error may only have moved, and appear as both closed and opened.
  // Match those by their keys.
  if (opened.length > 0 && closed.length > 0) {
    const reopened = new Set(opened.filter(({ key }) => keysBefore.has(key)).map(({ key }) => key));
    return {
      closed: closed.filter((key) => !reopened.has(key)),
      opened: opened.filter(({ key }) => !reopened.has(key)),
    };
  }
  return { closed, opened };
}

/**
 * Finds a subset of `proposals` that fixes errors in `path` without adding any. `recording` holds
 * the values that the file's functions received during the tests, against which the types are
 * validated. A proposal's `place` is the index of its function in the file.
 */
export function adoptProposals(
  compiler: Compiler,
  path: string,
  proposals: readonly Proposal[],
  recording: FileRecording | null,
  packageDirectory: string,
  hasTime: () => boolean,
): AdoptionResult {
  const { ts } = compiler;
  compiler.override(path, null);
  const original = compiler.text(path);
  const before = compiler.diagnose();
  const dropped: { proposal: Proposal; because: string }[] = [];
  let compilerPasses = 1;

  const evaluate = (set: readonly Proposal[]): { change: ErrorDiff; diagnosis: Diagnosis } => {
    compilerPasses += 1;
    compiler.override(path, withTypes(ts, path, original, set));
    const diagnosis = compiler.diagnose();
    return { change: diffErrors(before, diagnosis), diagnosis };
  };

  const findViolations = (set: readonly Proposal[]): Map<Proposal, string> => {
    const found = new Map<Proposal, string>();
    for (const { place, detail, rule } of validateNewTypes(
      compiler,
      path,
      original,
      recording,
      packageDirectory,
    ).refused) {
      const proposal =
        set.find((one) => one.kind === 'function' && one.place === place) ??
        set.find((one) => one.kind === 'statement');
      if (proposal !== undefined && !found.has(proposal)) found.set(proposal, `${rule}: ${detail}`);
    }
    return found;
  };
  const isOutOfTime = (): boolean => !hasTime() || compilerPasses > PASSES_MAX;

  let kept = [...proposals];
  const collateral: Proposal[] = [];
  while (kept.length > 0) {
    const { change } = evaluate(kept);
    const objections = findViolations(kept);
    if (change.opened.length === 0 && objections.size === 0) break;
    if (objections.size === 0) {
      for (const [proposal, because] of blameProposals(kept, change.opened)) {
        objections.set(proposal, because);
      }
    }
    if (isOutOfTime()) {
      for (const proposal of kept) {
        objections.set(proposal, objections.get(proposal) ?? 'out of time');
      }
    }
    for (const [proposal, because] of objections) {
      dropped.push({ proposal, because });
      if (because.startsWith('opens ')) collateral.push(proposal);
    }
    kept = kept.filter((proposal) => !objections.has(proposal));
  }

  // `collateral` holds the proposals that were dropped because of a new error. Another proposal may
  // have caused that error, so retry each one together with the proposals that were kept.
  for (const proposal of collateral.slice(0, RETRIES_MAX)) {
    if (isOutOfTime()) break;
    const { change } = evaluate([...kept, proposal]);
    if (
      change.opened.length > 0 ||
      change.closed.length === 0 ||
      findViolations([...kept, proposal]).size > 0
    ) {
      continue;
    }
    kept.push(proposal);
    dropped.splice(
      dropped.findIndex((one) => one.proposal === proposal),
      1,
    );
  }

  const { change } = evaluate(kept);
  const text =
    change.opened.length === 0 && change.closed.length > 0 ? compiler.text(path) : original;
  compiler.override(path, null);
  return {
    text,
    kept: text === original ? [] : kept,
    closed: text === original ? [] : change.closed,
    dropped,
    verdicts: compilerPasses,
  };

  /**
   * Decides which proposals to drop for the new errors. Each error is blamed on the innermost newly
   * annotated function around it. If no error lies in such a function, half of the proposals are
   * blamed, as in a bisection. Proposals for statements are bisected before those for functions.
   */
  function blameProposals(
    set: readonly Proposal[],
    opened: readonly CompilerError[],
  ): Map<Proposal, string> {
    const found = new Map<Proposal, string>();
    const source = compiler.source(path);
    if (source !== undefined) {
      const functions = listFunctions(ts, source);
      for (const item of opened.filter((one) => one.path === path)) {
        const enclosing = set
          .flatMap((proposal) =>
            proposal.kind === 'function' ? [{ proposal, node: functions[proposal.place]! }] : [],
          )
          .filter(
            ({ node }) =>
              codeOffset(ts, source, node.getStart(source)) <= item.at &&
              item.at <= codeOffset(ts, source, node.end),
          )
          .toSorted((a, b) => b.node.pos - a.node.pos);
        if (enclosing[0] !== undefined) {
          found.set(enclosing[0].proposal, `opens ${item.key}: ${item.message}`);
        }
      }
    }

    if (found.size > 0) return found;
    const first = opened[0]!;
    const statements = set.filter(({ kind }) => kind === 'statement');
    for (const proposal of statements.length > 0
      ? statements.slice(0, Math.ceil(statements.length / 2))
      : set.slice(0, Math.ceil(set.length / 2))) {
      found.set(proposal, `opens ${first.key}: ${first.message}`);
    }
    return found;
  }
}
