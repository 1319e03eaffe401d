/**
 * `skein operators`: shows and changes the operators, and how many of them must agree to lift a
 * halt. An *operator* holds a key that may order halts. Each key has a role, such as `risk`, and
 * the operators who agree must have different roles.
 */
import { resolve } from 'node:path';
import { haltTarget } from '../../../../operations/targets.ts';
import type { OperatorsReport } from '../../../../platform/index.ts';
import { ANY_KEY, HALTS_ONLY } from '../../../../core/protocol/halts/halt-order.ts';
import { unwrap, ProblemError } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { operate } from '../../deployment.ts';
import { operatorKeyPath } from '../halting.ts';
import { iso } from '../../../shared/iso-time.ts';
import type { Surface, Reply } from '../../../shared/surface.ts';
import type { Style } from '../../../shared/terminal.ts';

const SET_EXAMPLE = 'skein operators set risk=<key> compliance=<key> --needs 2';

export async function operatorsCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  const [action = 'list', ...words] = flags.words;
  if (action !== 'list' && action !== 'key' && action !== 'set') {
    throw new ProblemError({
      kind: 'usage',
      what: `unknown operators command "${action}": use list, key or set`,
      next: 'skein operators',
    });
  }
  if (action === 'key') {
    const [path] = words;
    if (path === undefined) {
      throw new ProblemError({
        kind: 'usage',
        what: '`operators key` requires the path of a private key file',
        next: 'skein operators key ~/.skein-operator',
      });
    }
    // Creating or reading a key file needs no deployment, so this subcommand works on the
    // operator's own machine.
    const { operatorKey } = await import('../../../../platform/index.ts');
    const publicKey = unwrap(operatorKey(resolve(surface.cwd, path)));
    return { document: { schema: 'skein.operator-key.v1', publicKey }, text: () => [publicKey] };
  }
  const signers = words.map((word) => ({
    role: word.split('=', 1)[0]!,
    publicKey: word.slice(word.indexOf('=') + 1),
  }));
  const key = operatorKeyPath(flags, surface);
  if (action === 'set' && signers.length === 0) {
    throw new ProblemError({
      kind: 'usage',
      what: '`operators set` requires at least one ROLE=PUBLIC_KEY argument',
      next: SET_EXAMPLE,
    });
  }
  const report = await operate(flags, surface, haltTarget('global'), ({ halts }) =>
    action === 'list'
      ? halts.operators(key)
      : halts.setOperators({ signers, resumeNeeds: flags.number('needs') ?? 1 }, key),
  ).catch((error: unknown) => {
    // If the error advises repeating the command with `--key`, replace that advice with the full
    // command line to copy.
    if (
      !(
        error instanceof ProblemError && error.problem.next === 'repeat the command with --key FILE'
      )
    ) {
      throw error;
    }
    throw new ProblemError({ ...error.problem, next: flags.commandLine('--key', 'FILE') });
  });
  return {
    document: { schema: 'skein.operators.v1', ...report },
    text: (style) => reportText(report, style),
  };
}

/**
 * Lists the operators and the rule for lifting a halt.
 * - A key with the role `HALTS_ONLY` may halt, but does not count towards lifting.
 * - `ANY_KEY` is a wildcard for every key, which only clusters use.
 * - `you` marks the caller's own key, `publicKey`.
 * - `waiting` is a change of operators that needs more confirmations.
 */
function reportText(
  { operators, resumeNeeds, publicKey, waiting }: OperatorsReport,
  style: Style,
): string[] {
  const withRole = operators.filter(({ role }) => role !== HALTS_ONLY);
  const named = operators.map(({ role, ...rest }) => ({
    ...rest,
    name: role === HALTS_ONLY ? 'halts only' : role,
  }));
  const width = Math.max(...named.map(({ name }) => name.length));
  // Keys are never truncated, so that they can be copied.
  const rows = named.map(
    ({ name, publicKey: key, you }) =>
      `${style.paint('strong', name.padEnd(width))}  ${key === ANY_KEY ? 'anyone who can write to the database' : key}${you ? `  ${style.paint('dim', 'you')}` : ''}`,
  );
  const isNotOperator = operators.every(
    ({ you, role, publicKey: key }) => !you && (key !== ANY_KEY || role === HALTS_ONLY),
  );
  return [
    ...rows,
    resumeNeeds === 1
      ? `any of these keys can halt; ${withRole.length === 1 ? withRole[0]!.role : 'any key with a role'} can resume`
      : `any of these keys can halt; resuming requires ${resumeNeeds} operators with different roles`,
    ...(isNotOperator ? [`your key ${publicKey} is not an operator key`] : []),
    ...(waiting === null
      ? []
      : [
          `not changed yet: confirmed by ${waiting.confirmed.join(', ')}, ${waiting.confirmed.length} of ${resumeNeeds}`,
          `the other operators must run the same command with their keys${waiting.until === null ? '' : ` before ${iso(waiting.until)}`}`,
        ]),
  ];
}
