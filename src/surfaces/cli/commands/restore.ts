/**
 * `skein restore`: restores a backup from a file or an S3 object, either completely or not at all.
 */
import { resolve } from 'node:path';
import { plural } from '../../../core/kernel/plural.ts';
import { refuseMeshBackup } from '../../../migrations/surfaces/cli/standalone-mesh.ts';
import type { ArchiveStorage, RestoreReport } from '../../../operations/backup/index.ts';
import { isObjectUrl, withObjectStorage } from '../../../operations/object-storage.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import { operate } from '../deployment.ts';
import { backupPassphrase, stepProgress } from '../backup-support.ts';
import type { Surface, Reply } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';

export async function restoreCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  const [name] = flags.words;
  if (name === undefined) {
    throw new ProblemError({
      kind: 'usage',
      what: 'skein restore requires a backup file',
      next: 'skein restore FILE',
    });
  }
  refuseMeshBackup(name, surface);
  const passphrase = backupPassphrase(surface, flags.on('keys'));
  if (passphrase === undefined) {
    throw new ProblemError({
      kind: 'usage',
      what: '--keys decrypts the private keys with SKEIN_BACKUP_KEY, which is not set',
      next: 'set SKEIN_BACKUP_KEY to the passphrase of the backup',
    });
  }
  const steps = stepProgress(surface, 'restore');
  const options = {
    replace: flags.on('replace'),
    check: flags.on('check'),
    passphrase,
    onStep: steps.onStep,
  };
  const target = { reach: 'database', subject: null, withoutRuns: true, create: true } as const;
  const read = (file: string, storage?: ArchiveStorage): Promise<RestoreReport> =>
    operate(flags, surface, target, (deployment) =>
      deployment.restore({ ...options, file, storage }),
    ).finally(() => steps.end());
  const restored = await (isObjectUrl(name)
    ? withObjectStorage((storage) => read(name, storage))
    : read(resolve(surface.cwd, name)));
  // `left` lists what the backup lacks, and `before` is where the replaced state was moved. A
  // restore erases again the end users who had been erased, and `unerased` lists the erasures that
  // it could not repeat.
  const {
    at,
    repository,
    ledgers,
    left,
    keys,
    before,
    unerased = [],
    damaged = [],
    erasuresUnknown = [],
    checked,
  } = restored;
  const asOf = `as of ${at.slice(0, 16).replace('T', ' ')}, from ${clean(repository)}`;
  if (checked !== undefined) {
    return {
      document: { schema: 'skein.restored.v1', ...restored },
      text: (style) => [
        `${style.paint('strong', plural(checked, 'backup'))} checked: ${plural(ledgers.length, 'ledger')} can be restored ${asOf}`,
        ...left.map(({ path, why }) =>
          style.paint('alarm', `  not in the backup: ${clean(path)}: ${clean(why)}`),
        ),
        ...[
          ...ledgers.flatMap((one) => (one.sound ? [] : [`${one.name}: ${one.finding}`])),
          ...damaged,
        ].map((detail) => style.paint('alarm', `  fails verification: ${clean(detail)}`)),
        style.paint('dim', '  nothing was restored'),
      ],
      exit: left.length + damaged.length === 0 && ledgers.every(({ sound }) => sound) ? 0 : 1,
    };
  }
  const next =
    erasuresUnknown.length === 0
      ? 'skein verify --all; skein status'
      : 'skein forget --apply FILE with the newest output of skein forget --list, or skein forget --none if there was nothing';
  const text: Reply['text'] = (style) => [
    `${style.paint('strong', plural(ledgers.length, 'ledger'))} restored ${asOf}`,
    ...left.map(({ path, why }) =>
      style.paint('alarm', `  not in the backup: ${clean(path)}: ${clean(why)}`),
    ),
    ...damaged.map((detail) =>
      style.paint('alarm', `  restored, but fails verification: ${clean(detail)}`),
    ),
    ...unerased.map((detail) =>
      style.paint('alarm', `  an erased user is not fully erased again: ${clean(detail)}`),
    ),
    ...(before === null ? [] : [`  the previous state was moved to ${clean(before)}`]),
    keys === 'new'
      ? style.paint('dim', '  this copy uses new keys, so the original can keep running')
      : '  this copy uses the keys of the original, which must never run again',
    ...(erasuresUnknown.length === 0
      ? []
      : [`  waiting for the list of later erasures: ${clean(erasuresUnknown.join(', '))}`]),
    style.paint('dim', `  next: ${next}`),
  ];
  return {
    document: { schema: 'skein.restored.v1', ...restored },
    text,
    exit: unerased.length + damaged.length === 0 ? 0 : 1,
  };
}
