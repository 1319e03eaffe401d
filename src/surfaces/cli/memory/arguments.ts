/** Rejects the arguments and flags that a memory subcommand would ignore. */
import type { Outcome } from '../../../platform/index.ts';
import { type Parsed, usage } from '../../shared/flags.ts';

/**
 * The maximum number of arguments of each subcommand. Those that are not listed take any number.
 */
const ARGUMENTS_MAX: Readonly<Record<string, number>> = {
  stats: 0,
  list: 0,
  scopes: 0,
  conflicts: 0,
  gc: 0,
  embed: 0,
  card: 0,
  rekey: 0,
  serve: 0,
  sync: 1,
  share: 1,
  accept: 1,
  encrypt: 1,
  revoke: 1,
  checkpoint: 1,
  export: 1,
  group: 1,
  vote: 0,
  agreement: 1,
};

export function checkArguments(
  action: string,
  words: readonly string[],
  flags: Parsed,
): Outcome<null> {
  const extra = words[ARGUMENTS_MAX[action] ?? Infinity];
  if (extra !== undefined) {
    const next =
      action === 'sync'
        ? "quote a command: skein memory sync 'ssh HOST skein memory serve'"
        : 'skein help memory';
    return usage(`unexpected argument "${extra}" for skein memory ${action}`, next);
  }
  const stray = ['replaces', 'timeout', 'nats'].find((name) => flags.text(name) !== null);
  if (action === 'learn' && stray !== undefined && !flags.on('consensus')) {
    return usage(`skein memory learn takes --${stray} only with --consensus`, 'skein help memory');
  }
  if (action === 'group' && flags.text('host') !== null) {
    return usage('skein memory group has no flag --host', 'name the memory with --member NAME');
  }
  const subjects = [
    words.length > 0,
    flags.on('all'),
    flags.text('scope') !== null,
    flags.text('user') !== null,
  ];
  if (action === 'forget' && subjects.filter(Boolean).length > 1) {
    return usage(
      'skein memory forget takes ids, --user, --scope or --all, but only one of them',
      'skein help memory',
    );
  }
  if (flags.text('user') === '') return usage('--user is empty', "pass the end user's id");
  if (flags.text('user') !== null && (flags.text('scope') !== null || flags.on('consensus'))) {
    return usage(
      "--user selects the user's own scope, so it excludes --scope and --consensus",
      'skein help memory',
    );
  }
  return { ok: true, value: null };
}
