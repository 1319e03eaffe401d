/** `skein verify`: recomputes a run's ledger from its file alone and says where it was changed; or proves one entry to others. */
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { Fleet } from '../../../features/repo/index.ts';
import type { Outcome } from '../../../platform/index.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { openState } from '../../shared/home.ts';
import { chosenRun, emit, type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';
import { clean, plural } from '../../shared/terminal.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const here = await openState(flags, surface);
  if (!here.ok) return fail(surface, json, here.problem);
  const [word] = flags.words;
  const hasNoRun = word === undefined && flags.text('proof') === null && (await here.value.list()).length === 0;
  if (flags.on('all') || (hasNoRun && existsSync(join(here.value.home, 'hosts'))))
    return verifyAll(here.value, flags, json, surface);
  // Not every ledger is that of a run; `--all` names those of other hosts.
  const isRun = word === undefined || !/^(?:policy$|host\/|mesh\/)/.test(word);
  const run = isRun ? await chosenRun(here.value, word) : ({ ok: true, value: word } as const);
  if (!run.ok) return fail(surface, json, run.problem);
  const entry = flags.text('proof');
  if (entry !== null) return prove(here.value, run.value, entry, json, surface);
  const against = await textOf(surface, flags.text('against'));
  if (!against.ok) return fail(surface, json, against.problem);
  const keys = await textOf(surface, flags.text('keys'));
  if (!keys.ok) return fail(surface, json, keys.problem);
  const verified = await here.value.verify(run.value, { ...named('against', against.value), ...named('keys', keys.value) });
  if (!verified.ok) return fail(surface, json, verified.problem);
  const { sound, entries, erased, erasures, pruned = 0, root, signed, witnessed, checkpoint, findings } = verified.value;
  const proven = findings.every(({ problem }) => problem === 'record' || problem === 'blob'); // the ledger itself is sound
  const wrong = findings.some(({ problem }) => problem === 'record')
    ? 'the stored records do not match the ledger'
    : 'stored files were changed or are missing';
  if (flags.on('checkpoint')) return printCheckpoint(run.value, { sound: proven, checkpoint }, json, surface);
  const document = {
    schema: 'skein.verify.v1',
    run: run.value,
    sound,
    entries,
    erased,
    erasures,
    pruned,
    root,
    signed,
    witnessed,
    keys: verified.value.keys,
    checkpoint,
    findings,
  };
  const name = isRun ? `run ${run.value}` : word === 'policy' ? 'policy ledger' : word;
  emit(surface, json, document, (style) => [
    sound
      ? `${style.paint('strong', name)}  ${plural(entries, 'ledger entry', 'ledger entries')}, none changed, dropped or reordered`
      : style.paint('alarm', `${name}: ${proven ? wrong : 'the ledger was changed'}`),
    ...findings.map(({ problem, detail }) => `  ${style.paint('alarm', problem)}  ${clean(detail)}`),
    `root  ${style.paint('dim', root)}`,
    signed === 0 ? 'no entries are signed yet' : `signed up to entry ${signed - 1}`,
    ...(witnessed === null
      ? []
      : [`countersigned up to entry ${witnessed.size - 1} by ${clean(witnessed.by)} at ${day(witnessed.at)}`]),
    ...verified.value.keys.map(
      ({ member, id, from, until, revokedFrom }) =>
        `key ${id.slice(0, 8)} of ${clean(member)}  from ${day(from)}${until === null ? '' : ` until ${day(until)}`}` +
        (revokedFrom === null ? '' : style.paint('alarm', `, revoked as of ${day(revokedFrom)}`)),
    ),
    ...(erased > 0
      ? [`${plural(erased, 'body', 'bodies')} erased; their hashes are kept`, ...erasures.map((one) => `  ${one}`)]
      : []),
    ...(pruned > 0 ? [`${plural(pruned, 'entry', 'entries')} pruned, as the ledger records; their hashes are kept`] : []),
    style.paint(
      'dim',
      'Verification detects changes made after an entry was written; it does not prove that the entry was true.',
    ),
  ]);
  return sound ? 0 : 1;
}

/** The note itself is what somebody else keeps, so it stands alone on stdout. */
function printCheckpoint(
  run: string,
  { sound, checkpoint }: { readonly sound: boolean; readonly checkpoint: string | null },
  json: boolean,
  surface: Surface,
): ExitCode {
  if (!sound || checkpoint === null) {
    const what = sound
      ? `${run === '--all' ? 'no ledger' : `no entry of run ${run}`} is signed yet`
      : `${run === '--all' ? 'a ledger' : `the ledger of run ${run}`} failed verification, so no checkpoint is printed`;
    return fail(surface, json, { kind: sound ? 'missing' : 'refused', what, details: [], next: `skein verify ${run}` });
  }
  surface.stdout.write(
    json && surface.stdout.isTTY ? `${JSON.stringify({ schema: 'skein.checkpoint.v1', run, checkpoint })}\n` : checkpoint,
  );
  return 0;
}

async function verifyAll(fleet: Fleet, flags: Parsed, json: boolean, surface: Surface): Promise<ExitCode> {
  if (flags.text('keys') !== null)
    return fail(
      surface,
      json,
      usage('--keys applies to one ledger and cannot be combined with --all', 'skein verify RUN --keys FILE').problem,
    );
  const against = await textOf(surface, flags.text('against'));
  if (!against.ok) return fail(surface, json, against.problem);
  const verified = await fleet.verifyAll(against.value);
  if (!verified.ok) return fail(surface, json, verified.problem);
  const { sound, root, ledgers, findings, checkpoint } = verified.value;
  if (flags.on('checkpoint')) return printCheckpoint('--all', verified.value, json, surface);
  emit(surface, json, { schema: 'skein.verify-all.v1', sound, root, ledgers, findings, checkpoint }, (style) => [
    sound && ledgers.length === 0
      ? 'there are no ledgers yet: skein run creates the first'
      : sound
        ? `${style.paint('strong', plural(ledgers.length, 'ledger'))}, none changed, truncated or missing`
        : style.paint('alarm', 'verification failed: at least one ledger was changed or is missing'),
    ...ledgers.map(({ name, entries, witnessed, finding }) => {
      const seen = witnessed === 0 ? 'not countersigned' : `countersigned up to entry ${witnessed - 1}`;
      return `  ${clean(name)}  ${plural(entries, 'entry', 'entries')}, ${finding === null ? seen : style.paint('alarm', clean(finding))}`;
    }),
    ...findings.map((finding) => `  ${style.paint('alarm', clean(finding))}`),
    ...(root === null ? [] : [`combined root  ${style.paint('dim', root)}`]),
  ]);
  return sound ? 0 : 1;
}

async function prove(fleet: Fleet, run: string, entry: string, json: boolean, surface: Surface): Promise<ExitCode> {
  if (!/^\d{1,15}$/.test(entry))
    return fail(
      surface,
      json,
      usage(`--proof takes the number of a ledger entry, not "${entry}"`, `skein verify ${run} --proof 12`).problem,
    );
  const proven = await fleet.prove(run, Number(entry));
  if (!proven.ok) return fail(surface, json, proven.problem);
  // A document for somebody else: on a terminal too.
  surface.stdout.write(`${JSON.stringify({ schema: 'skein.proof.v1', ...proven.value }, null, 2)}\n`);
  return 0;
}

function day(ms: number): string {
  return ms === 0 ? 'the beginning' : new Date(ms).toISOString().slice(0, 16).replace('T', ' ');
}

async function textOf(surface: Surface, file: string | null): Promise<Outcome<string | null>> {
  if (file === null) return { ok: true, value: null };
  try {
    return { ok: true, value: await readFile(resolve(surface.cwd, file), 'utf8') };
  } catch (error) {
    const what = `${file} cannot be read: ${(error as Error).message}`;
    return { ok: false, problem: { kind: 'missing', what, details: [], next: 'check the path and its permissions' } };
  }
}

function named(name: string, value: string | null): Record<string, string> {
  return value === null ? {} : { [name]: value };
}
