/**
 * The checks of options that `joinMesh` and `connectMember` share. It uses only web-standard APIs.
 */
import { InvalidOptionError } from '../../../../core/kernel/errors.ts';
import { is, type OptionRule } from '../../../../core/kernel/options.ts';

type SharedOption =
  | 'prepare'
  | 'commit'
  | 'abort'
  | 'answer'
  | 'idempotent'
  | 'timeoutMs'
  | 'onError';

interface Declaration {
  readonly members: readonly string[];
  readonly actions?: readonly unknown[];
  readonly offers?: readonly unknown[];
  readonly commit?: unknown;
  readonly answer?: unknown;
}

export const JOIN_TIMEOUT_MS = 30_000;

export const JOIN_RULES: Readonly<Record<SharedOption, OptionRule>> = {
  prepare: is.function,
  commit: is.function,
  abort: is.function,
  answer: is.function,
  idempotent: is.boolean,
  timeoutMs: is.number(0),
  onError: is.function,
};

/** @throws InvalidOptionError if options that are valid one by one do not fit together. */
export function checkDeclaration(
  method: string,
  { members, actions = [], offers = [], commit, answer }: Declaration,
): void {
  if ((actions.length === 0) !== (commit === undefined)) {
    throw new InvalidOptionError(`${method}: actions and commit require each other`);
  }
  if ((offers.length === 0) !== (answer === undefined)) {
    throw new InvalidOptionError(`${method}: offers and answer require each other`);
  }
  const seen = new Set<string>();
  const twice = members.find((name) => seen.size === seen.add(name).size);
  if (twice !== undefined) {
    throw new InvalidOptionError(`${method}: members has the name ${twice} twice`);
  }
}
