/**
 * Collects a run's checks, under unique names and within the limits of the schema in which a run
 * stores them.
 */
import type { work } from '../../../contracts/index.ts';
import { truncate } from '../../../../../core/kernel/truncate.ts';
import type { Unavailable } from './tools.ts';

export type NewCheck = Omit<work.CheckSpec, 'timeout'> & { readonly timeout?: number };

/** The default time limit of a check. `minutes:` in skein.yaml sets a longer one. */
const CHECK_TIMEOUT_MS = 600_000;
const CHECKS_MAX = 256;
const NAME_MAX = 200;
const COMMAND_MAX = 16_384;

export const TOO_MANY_CHECKS: Unavailable = {
  check: 'the checks',
  cause: `there are more than ${CHECKS_MAX}, and the rest would not run`,
  todo: 'list fewer commands that cover them under checks: in skein.yaml',
};

export class CheckList {
  readonly checks: work.CheckSpec[] = [];
  readonly notes: string[] = [];
  readonly unavailable: Unavailable[] = [];
  /** Whether a check was left out because the list is full. */
  isOverfull = false;

  /** Adds a check, unless it is a duplicate or exceeds a limit. */
  readonly add = (check: NewCheck): void => {
    const { checks, unavailable } = this;
    if (check.command.length > COMMAND_MAX) {
      unavailable.push({
        check: check.name,
        cause: `its command is longer than ${COMMAND_MAX} characters`,
        todo: 'put it in a script file',
      });
      return;
    }

    // A job's steps are compared with more than their commands, and any that remains is needed.
    const at =
      check.step === undefined
        ? checks.findIndex(
            (other) => other.command === check.command && other.directory === check.directory,
          )
        : -1;
    if (at >= 0) {
      // In `next typegen && npm run typecheck`, the type check needs what the script has generated
      // so far.
      const later = checks.slice(at + 1);
      const isPrepared = later.some(
        ({ kind, source }) => kind === 'build' && source === check.source,
      );
      if (
        isPrepared &&
        check.source.includes('package.json') &&
        later.every(({ kind }) => kind !== 'tests')
      ) {
        checks.push(...checks.splice(at, 1));
      }
      return;
    }

    if (checks.length >= CHECKS_MAX) {
      this.isOverfull = true;
      return;
    }

    const isTaken = (name: string): boolean => checks.some((other) => other.name === name);
    const wanted =
      check.step !== undefined && isTaken(check.name)
        ? `${check.name} (${check.step.job})`
        : check.name;
    let name = truncate(wanted, NAME_MAX - 6);
    for (let n = 2; isTaken(name); n += 1) name = `${truncate(wanted, NAME_MAX - 6)} (${n})`;
    checks.push({ ...check, name, timeout: check.timeout ?? CHECK_TIMEOUT_MS });
  };
}
