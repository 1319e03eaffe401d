/**
 * Assembles the activities `work.baseline` and `work.check`, which run the checks on this machine
 * and apply the landing rule.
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
      const base = await findTaskBase(places, given, io);
      const payload =
        base?.isShared === false
          ? { ...given, evidence: { ...given.evidence!, parent: base.commit } }
          : given;

      const checker = checks(payload.repository);
      const { evidence } = payload;
      let code: Promise<ChangedCode> | undefined;
      const rules: CheckRules = {
        judge: findRegressions,
        failureText: failure,
        // A change that cannot be read is still checked. The measurement of its tests then reports
        // the error.
        async probe(specs) {
          if (evidence === undefined || evidence.depth === 'off') return undefined;
          code = readChangedCode(places, payload, evidence.parent, specs, io);
          return (await code.catch(() => undefined))?.probe;
        },
        examine: (accepted, onProgress) =>
          examineChange(
            new TrialRuns(checker, accepted, () => code!, io),
            base,
            onProgress,
            singleCheck === undefined,
          ),
        onBase: singleCheck?.onBase,
        onProgress: singleCheck?.onProgress,
      };

      return checkActivity(checker, rules)(payload, io);
    },
  };
}
