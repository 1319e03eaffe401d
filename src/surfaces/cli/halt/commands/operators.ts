/** `skein operators`: who may halt here, how many of them end a halt together, and how that is changed. */
import { resolve } from 'node:path';
import type { Fleet } from '../../../../operations/repo/index.ts';
import type { OperatorsReport } from '../../../../platform/index.ts';
import { ANY_KEY, HALTS_ONLY } from '../../../../core/protocol/halt-order.ts';
import { type Parsed, usage } from '../../../shared/flags.ts';
import { keyOf } from '../halting.ts';
import { iso } from '../../../shared/summary.ts';
import { openState } from '../../../shared/home.ts';
import { emit, type ExitCode, fail, type Surface, wantsJson } from '../../../shared/surface.ts';
import type { Style } from '../../../shared/terminal.ts';

const SET = 'skein operators set risk=<key> compliance=<key> --needs 2';

export function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  return operatorsCommand(flags, surface, null);
}

/** On the operators of `cluster`, or else of the state directory. */
export async function operatorsCommand(
  flags: Parsed,
  surface: Surface,
  cluster: Pick<Fleet, 'operators' | 'setOperators'> | null,
): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const wrong = (what: string, next: string): ExitCode => fail(surface, json, usage(what, next).problem);
  const [what = 'list', ...words] = flags.words;
  if (what !== 'list' && what !== 'key' && what !== 'set')
    return wrong(`unknown operators command "${what}": use list, key or set`, 'skein operators');
  if (what === 'key') {
    const [path] = words;
    if (path === undefined)
      return wrong('`operators key` requires the path of a private key file', 'skein operators key ~/.skein-operator');
    const { operatorKey } = await import('../../../../platform/index.ts'); // on whatever machine its owner sits at
    const made = operatorKey(resolve(surface.cwd, path));
    if (!made.ok) return fail(surface, json, made.problem);
    emit(surface, json, { schema: 'skein.operator-key.v1', publicKey: made.value }, () => [made.value]);
    return 0;
  }
  const here = cluster === null ? await openState(flags, surface) : ({ ok: true, value: cluster } as const);
  if (!here.ok) return fail(surface, json, here.problem);
  const fleet = here.value;
  if (what === 'list') {
    const listed = await fleet.operators(keyOf(flags, surface));
    if (!listed.ok) return fail(surface, json, listed.problem);
    emit(surface, json, { schema: 'skein.operators.v1', ...listed.value }, (style) => reportText(listed.value, style));
    return 0;
  }
  const signers = words.map((word) => ({ role: word.split('=', 1)[0]!, publicKey: word.slice(word.indexOf('=') + 1) }));
  const needs = flags.text('needs') ?? '1';
  if (signers.length === 0) return wrong('`operators set` requires at least one ROLE=PUBLIC_KEY argument', SET);
  if (!/^[1-9]\d?$/.test(needs)) return wrong(`--needs must be a number from 1 to 99, not "${needs}"`, SET);
  const set = await fleet.setOperators({ signers, resumeNeeds: Number(needs) }, keyOf(flags, surface));
  if (!set.ok) return fail(surface, json, set.problem);
  emit(surface, json, { schema: 'skein.operators.v1', ...set.value }, (style) => reportText(set.value, style));
  return 0;
}

function reportText({ operators, resumeNeeds, publicKey, waiting }: OperatorsReport, style: Style): string[] {
  const people = operators.filter(({ role }) => role !== HALTS_ONLY);
  const named = operators.map(({ role, ...rest }) => ({ ...rest, name: role === HALTS_ONLY ? 'halts only' : role }));
  const width = Math.max(...named.map(({ name }) => name.length));
  // Never shortened: a key is there to be copied.
  const rows = named.map(
    ({ name, publicKey: key, you }) =>
      `${style.paint('strong', name.padEnd(width))}  ${key === ANY_KEY ? 'anyone who can write to the database' : key}${you ? `  ${style.paint('dim', 'you')}` : ''}`,
  );
  const stranger = operators.every(({ you, role, publicKey: key }) => !you && (key !== ANY_KEY || role === HALTS_ONLY));
  return [
    ...rows,
    resumeNeeds === 1
      ? `any of these keys can halt; ${people.length === 1 ? people[0]!.role : 'any key with a role'} can resume`
      : `any of these keys can halt; resuming requires ${resumeNeeds} operators with different roles`,
    ...(stranger ? [`your key ${publicKey} is not an operator key`] : []),
    ...(waiting === null
      ? []
      : [
          `not changed yet: confirmed by ${waiting.confirmed.join(', ')}, ${waiting.confirmed.length} of ${resumeNeeds}`,
          `the other operators must run the same command with their keys${waiting.until === null ? '' : ` before ${iso(waiting.until)}`}`,
        ]),
  ];
}
