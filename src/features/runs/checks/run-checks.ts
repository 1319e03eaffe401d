/**
 * Assembles the activities `work.baseline` and `work.check`, which run the checks on this machine
 * and apply the landing rule.
 *
 * The option `singleCheck` is set only by `skein check`, which checks one change outside a run. The
 * baseline is then taken on demand, progress goes to that command, and no pictures are compared.
 */
import type { work } from '../contracts/index.ts';
import type { ActivityFunction, ActivityIo } from '../../../runtime/embedded/index.ts';
import { checkOutTree } from '../workspace/io/index.ts';
import {
  baselineActivity,
  baselineOnDemand,
  checkActivity,
  Checks,
  type CheckRules,
} from './io/index.ts';
import { failureText } from '../verdict/core/failure-text.ts';
import { findRegressions } from '../verdict/core/landing-rule.ts';
import { examineChange } from '../verdict/examine-change.ts';
import { type ChangedCode, readChangedCode } from '../verdict/changed-code.ts';
import { findTaskBase } from '../verdict/task-base.ts';
import { TrialRuns } from '../verdict/trial-runs.ts';
import { resolveGrants } from '../workspace/access.ts';
import type { WorkTableOptions } from '../activity-options.ts';

export interface RunChecks {
  readonly checks: (repository: string) => Checks;
  readonly baseline: ActivityFunction<work.BaselinePayload, work.BaselineResult>;
  readonly check: ActivityFunction<work.CheckPayload, work.CheckResult>;
}

const failure = (
  violations: readonly work.Violation[],
  verdicts: readonly work.CheckVerdict[],
): string => failureText({ violations, verdicts });

export function runChecks({
  places,
  passEnv,
  access,
  say,
  meter,
  plan,
  singleCheck,
}: WorkTableOptions): RunChecks {
  const checksByRepository = new Map<string, Checks>();
  /**
   * One `Checks` instance per repository, because it serializes checks that conflict with each
   * other.
   */
  const checks = (repository: string): Checks => {
    let found = checksByRepository.get(repository);
    if (found === undefined) {
      const checkout = (tree: string, into: string, io: ActivityIo): Promise<void> =>
        checkOutTree(repository, tree, into, io);
      const onVerdict = (verdict: work.VerdictSummary): void => say({ kind: 'verdict', verdict });
      const { ports, sockets } = resolveGrants(access, repository);
      const services = [...ports.map(String), ...sockets];
      const { isRerun = false, logDirectory, origin } = singleCheck ?? {};
      found = new Checks({
        places,
        checkout,
        passEnv,
        access,
        services,
        onVerdict,
        isRerun,
        logDirectory,
        origin,
        plan,
        eachAllowance: meter?.eachAllowance,
      });
      checksByRepository.set(repository, found);
    }
    return found;
  };

  return {
    checks,
    baseline: (payload, io) =>
      singleCheck === undefined
        ? baselineActivity(checks(payload.repository))(payload, io)
        : baselineOnDemand(
            checks(payload.repository),
            payload,
            { isNeeded: true, onStart: singleCheck.onBase },
            io,
          ),
    check: async (given, io) => {
      // A follow-up continues earlier work on its task, and `base` is where that work began. It is
      // null for other changes. If all commits since then are the task's own (`isShared` is false),
      // the whole task is measured. Otherwise that would include the work of other tasks.
      const base = await findTaskBase(places, given, io);
      const payload =
        base?.isShared === false
          ? { ...given, evidence: { ...given.evidence!, parent: base.commit } }
          : given;

      const checker = checks(payload.repository);
      const { evidence } = payload;
      // `checkActivity` calls `probe` before the checks run, and `examine` after they pass. So
      // `probe` starts to read the change, and `examine` reuses the result. If no evidence is
      // wanted, this stays undefined and `examine` must not ask for it.
      let changedCode: Promise<ChangedCode> | undefined;
      const rules: CheckRules = {
        judge: findRegressions,
        failureText: failure,
        // A change that cannot be read is still checked. The measurement of its tests then reports
        // the error.
        async probe(specs) {
          if (evidence === undefined || evidence.depth === 'off') return undefined;
          changedCode = readChangedCode(places, payload, evidence.parent, specs, io);
          return (await changedCode.catch(() => undefined))?.probe;
        },
        examine: (accepted, onProgress) =>
          examineChange(
            new TrialRuns(checker, accepted, () => changedCode!, io),
            base,
            onProgress,
            singleCheck === undefined, // whether to compare pictures
          ),
        onBase: singleCheck?.onBase,
        onProgress: singleCheck?.onProgress,
      };

      return checkActivity(checker, rules)(payload, io);
    },
  };
}
