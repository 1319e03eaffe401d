/** `skein backup`: writes the state directory and Skein's git branches to one file or S3 object. */
import { plural } from '../../../core/kernel/plural.ts';
import { displayName } from '../../../core/structures/plain-names.ts';
import { resolve } from 'node:path';
import type { ArchiveStorage, BackupReport } from '../../../operations/backup/index.ts';
import { isObjectUrl, withObjectStorage } from '../../../operations/object-storage.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import { operate } from '../deployment.ts';
import { backupPassphrase, stepProgress } from '../backup-support.ts';
import type { Surface, Reply } from '../../shared/surface.ts';
import { bytes, clean } from '../../shared/terminal.ts';

export async function backupCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  const [name] = flags.words;
  if (name === undefined) {
    throw new ProblemError({
      kind: 'usage',
      what: 'skein backup needs the file to write',
      next: 'skein backup FILE',
    });
  }
  const passphrase = backupPassphrase(surface, flags.on('keys'));
  if (passphrase === undefined) {
    throw new ProblemError({
      kind: 'usage',
      what: '--keys encrypts the private keys with SKEIN_BACKUP_KEY, which is not set',
      next: 'set SKEIN_BACKUP_KEY to a long passphrase',
    });
  }
  const steps = stepProgress(surface, 'backup');
  const locate = (one: string): string => (isObjectUrl(one) ? one : resolve(surface.cwd, one));
  const earlier = flags.text('since');
  if (earlier !== null && isObjectUrl(earlier) !== isObjectUrl(name)) {
    throw new ProblemError({
      kind: 'usage',
      what: `${name} is not in the same place as ${earlier}`,
      next: 'keep the backups of a chain together',
    });
  }
  const options = {
    file: locate(name),
    incremental: flags.on('incremental'),
    since: earlier === null ? undefined : locate(earlier),
    passphrase,
    version: surface.versions.skein,
    onStep: steps.onStep,
  };
  const target = { reach: 'database', subject: null } as const;
  const write = (storage?: ArchiveStorage): Promise<BackupReport> =>
    operate(flags, surface, target, (deployment) =>
      deployment.backUp({ ...options, storage }),
    ).finally(() => steps.end());
  const written = await (isObjectUrl(name) ? withObjectStorage(write) : write());
  // `left` lists what could not be included. A ledger is `sound` if it passes verification.
  const { file, bytes: size, sha256, ledgers, refs, keys, left, chain = [] } = written;
  const unverified = ledgers.filter(({ sound }) => !sound);
  return {
    document: {
      ...written,
      schema: 'skein.backed-up.v1',
      refs: Object.keys(refs).length,
      keys: keys !== null,
    },
    text: (style) => [
      `${style.paint('strong', clean(file))}  ${bytes(size)}`,
      `  ${plural(ledgers.length, 'ledger')}, ${plural(Object.keys(refs).length, 'ref')}, ${keys === null ? 'no private keys' : 'private keys encrypted with SKEIN_BACKUP_KEY'}`,
      ...(chain.length === 0
        ? []
        : [
            `  has the changes since ${clean(chain.at(-1)!.name)}; a restore needs ${plural(chain.length, 'earlier backup')}, from ${clean(chain[0]!.name)} on`,
          ]),
      ...left.map(({ path, why }) =>
        style.paint('alarm', `  not included: ${clean(path)}: ${clean(why)}`),
      ),
      ...unverified.map(({ name: ledger, finding }) =>
        style.paint(
          'alarm',
          `  included, but fails verification: ${displayName(ledger)}: ${clean(finding ?? '')}`,
        ),
      ),
      style.paint('dim', `  manifest sha256  ${sha256}`),
      style.paint('dim', `  restore it with: skein restore ${clean(name)}`),
    ],
    exit: left.length === 0 ? 0 : 1,
  };
}
