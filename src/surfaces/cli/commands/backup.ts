/** `skein backup`: everything that is somebody's work or proof here in one file. */
import { resolve } from 'node:path';
import { type Parsed, usage } from '../../shared/flags.ts';
import { openState } from '../../shared/home.ts';
import { backupKey, stepsOn } from '../steps.ts';
import { emit, type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';
import { bytes, clean, plural } from '../../shared/terminal.ts';
import { refuseCluster } from './backup-scope.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const [name] = flags.words;
  if (name === undefined) return fail(surface, json, usage('skein backup needs the file to write', 'skein backup FILE').problem);
  const cluster = refuseCluster('backup', 'pg_dump --schema=skein, or continuous archiving', flags, surface);
  if (cluster !== null) return fail(surface, json, cluster);
  const passphrase = backupKey(surface, flags.on('keys'));
  if (passphrase === undefined)
    return fail(
      surface,
      json,
      usage(
        '--keys encrypts the private keys with SKEIN_BACKUP_KEY, which is not set',
        'set SKEIN_BACKUP_KEY to a long passphrase',
      ).problem,
    );
  const opened = await openState(flags, surface);
  if (!opened.ok) return fail(surface, json, opened.problem);
  const { backUp } = await import('../../../operations/backup/backup.ts');
  const steps = stepsOn(surface, 'backup');
  const options = { file: resolve(surface.cwd, name), passphrase, version: surface.versions.skein, onStep: steps.onStep };
  const written = await backUp(opened.value.repository, { ...options, home: opened.value.home });
  steps.end();
  if (!written.ok) return fail(surface, json, written.problem);
  const { file, bytes: size, sha256, ledgers, refs, keys, left } = written.value;
  const unsound = ledgers.filter(({ sound }) => !sound);
  emit(
    surface,
    json,
    { ...written.value, schema: 'skein.backed-up.v1', refs: Object.keys(refs).length, keys: keys !== null },
    (style) => [
      `${style.paint('strong', clean(file))}  ${bytes(size)}`,
      `  ${plural(ledgers.length, 'ledger')}, ${plural(Object.keys(refs).length, 'ref')}, ${keys === null ? 'no private keys' : 'private keys encrypted with SKEIN_BACKUP_KEY'}`,
      ...left.map(({ path, why }) => style.paint('alarm', `  not included: ${clean(path)}: ${clean(why)}`)),
      ...unsound.map(({ name: ledger, finding }) =>
        style.paint('alarm', `  included, but fails verification: ${ledger}: ${clean(finding ?? '')}`),
      ),
      style.paint('dim', `  manifest sha256  ${sha256}`),
      style.paint('dim', `  restore it with: skein restore ${clean(name)}`),
    ],
  );
  return left.length === 0 ? 0 : 1;
}
