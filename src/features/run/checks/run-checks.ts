/** Assembles the activities `work.baseline` and `work.check`, which run the checks on this machine and apply the landing rule. */
import type { work } from '../../../core/contracts/index.ts';
import type { ActivityFunction, ActivityIo } from '../../../runtime/embedded/index.ts';
import { checkOutTree } from '../workspace/io/index.ts';
import { baselineActivity, checkActivity, Checks, type CheckRules } from './io/index.ts';
import { failureText } from '../verdict/core/failure-text.ts';
import { findRegressions } from '../verdict/core/landing-rule.ts';
import { examineChange } from '../verdict/examine-change.ts';
import type { WorkTableOptions } from '../activity-options.ts';

export interface RunChecks {
  readonly checks: (repository: string) => Checks;
  readonly baseline: ActivityFunction<work.BaselinePayload, work.BaselineResult>;
  readonly check: ActivityFunction<work.CheckPayload, work.CheckResult>;
}

const failure = (violations: readonly work.Violation[], verdicts: readonly work.CheckVerdict[]): string =>
  failureText({ violations, verdicts });

export function runChecks({ places, passEnv, access, say }: WorkTableOptions): RunChecks {
  const checksByRepository = new Map<string, Checks>();
  /** One `Checks` instance per repository, because it serializes checks that conflict with each other. */
  const checks = (repository: string): Checks => {
    let found = checksByRepository.get(repository);
    if (found === undefined) {
      const checkout = (tree: string, into: string, io: ActivityIo): Promise<void> => checkOutTree(repository, tree, into, io);
      const onVerdict = (verdict: work.VerdictSummary): void => say({ kind: 'verdict', verdict });
      checksByRepository.set(repository, (found = new Checks({ places, checkout, passEnv, access, onVerdict })));
    }
    return found;
  };
  return {
    checks,
    baseline: (payload, io) => baselineActivity(checks(payload.repository))(payload, io),
    check: (payload, io) => {
      const checker = checks(payload.repository);
      const examine: CheckRules['examine'] = (accepted) => examineChange(checker, accepted, io);
      return checkActivity(checker, { judge: findRegressions, failureText: failure, examine })(payload, io);
    },
  };
}
