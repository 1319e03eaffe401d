/** `skein restore`: a backup back in its place, all of it or nothing. */
import { existsSync, readdirSync, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { type Parsed, usage } from '../../shared/flags.ts';
import { homeOf } from '../../shared/home.ts';
import { backupKey, stepsOn } from '../steps.ts';
import { emit, type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';
import { clean, plural } from '../../shared/terminal.ts';
import { refuseCluster } from './backup-scope.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const [name] = flags.words;
  if (name === undefined) return fail(surface, json, usage('skein restore requires a backup file', 'skein restore FILE').problem);
  const cluster = refuseCluster('restore', 'pg_restore, or point-in-time recovery', flags, surface);
  if (cluster !== null) return fail(surface, json, cluster);
  const passphrase = backupKey(surface, flags.on('keys'));
  if (passphrase === undefined)
    return fail(
      surface,
      json,
      usage(
        '--keys decrypts the private keys with SKEIN_BACKUP_KEY, which is not set',
        'set SKEIN_BACKUP_KEY to the passphrase of the backup',
      ).problem,
    );
  const home = homeOf(flags, surface, { create: true });
  if (!home.ok) return fail(surface, json, home.problem);
  // A restore replaces the directory, so it must not be one of the user's own.
  const isUsed = existsSync(home.value) && statSync(home.value).isDirectory() && readdirSync(home.value).length > 0;
  const existing = isUsed ? homeOf(flags, surface) : home;
  if (!existing.ok)
    return fail(surface, json, { ...existing.problem, next: 'name a directory that is empty or does not exist yet' });
  const { restore } = await import('../../../operations/backup/restore.ts');
  const steps = stepsOn(surface, 'restore');
  const options = { file: resolve(surface.cwd, name), replace: flags.on('replace'), passphrase, onStep: steps.onStep };
  const restored = await restore(dirname(home.value), { ...options, home: home.value });
  steps.end();
  if (!restored.ok) return fail(surface, json, restored.problem);
  const { at, repository, ledgers, left, keys, before } = restored.value;
  emit(surface, json, { schema: 'skein.restored.v1', ...restored.value }, (style) => [
    `${style.paint('strong', plural(ledgers.length, 'ledger'))} restored as of ${at.slice(0, 16).replace('T', ' ')}, from ${clean(repository)}`,
    ...left.map(({ path, why }) => style.paint('alarm', `  not in the backup: ${clean(path)}: ${clean(why)}`)),
    ...(before === null ? [] : [`  the previous state was moved to ${clean(before)}`]),
    keys === 'new'
      ? style.paint('dim', '  this copy uses new keys, so the original can keep running')
      : '  this copy uses the keys of the original, which must never run again',
    style.paint('dim', '  next: skein verify --all; skein status'),
  ]);
  return 0;
}
