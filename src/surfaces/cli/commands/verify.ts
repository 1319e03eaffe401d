/** `skein verify`: recomputes a run's ledger from its file alone and says where it was changed; or proves one entry to others. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Fleet } from '../../../operations/repo/index.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { openState } from '../../shared/home.ts';
import { chosenRun, emit, type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';
import { clean, plural } from '../../shared/terminal.ts';
import { withCluster } from '../cluster/link.ts';
import { printCheckpoint, printProof, textOf } from './verify-output.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  // Runs, meshes, policies and hosts other than flows are never in a cluster.
  if (!flags.on('local') && !/^(?:\d+$|policy$|mesh\/|host\/(?!flow\/))/.test(flags.words[0] ?? '')) {
    const code = await withCluster(flags, surface, async (link) =>
      (await import('../cluster/verify.ts')).verifyOn(link, flags, json, surface),
    );
    if (code !== null) return code;
  }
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
  if (entry !== null) return printProof(run.value, entry, (index) => here.value.prove(run.value, index), json, surface);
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

function day(ms: number): string {
  return ms === 0 ? 'the beginning' : new Date(ms).toISOString().slice(0, 16).replace('T', ' ');
}

function named(name: string, value: string | null): Record<string, string> {
  return value === null ? {} : { [name]: value };
}
