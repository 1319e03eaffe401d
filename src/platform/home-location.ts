/** Finds the state directory that a command or a fleet works on. Needs no git. */
import { existsSync, readdirSync, statSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { shellWord } from '../core/kernel/shell-quote.ts';
import { refuse } from './problem.ts';
import type { Outcome } from './types.ts';

/** A directory with one of these entries has been used as a state directory. */
const STATE_ENTRIES = ['halt.db', 'operator.seed', 'register.db', 'realm.seed'];

export interface HomeQuery {
  readonly cwd: string;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** The value of `--home`, or of a `home` option. */
  readonly home?: string | null | undefined;
  /**
   * True if the caller is going to create state. The directory may then be missing or empty, and if
   * the search finds none, the result is `.skein` in `cwd`.
   */
  readonly create?: boolean;
}

/**
 * Returns the absolute path of the state directory: `home`, else `SKEIN_HOME`, else the nearest
 * `.skein` upwards from `cwd`. The search ends at the top of a git repository, whose `.skein` need
 * not exist yet. Creates nothing.
 *
 * Without `create`, a named directory must hold Skein's state, so that a typo is an error and not
 * an empty answer.
 */
export function locateHome({ cwd, env, home, create = false }: HomeQuery): Outcome<string> {
  const variable = env['SKEIN_HOME'];
  if (typeof home === 'string') return namedHome(resolve(cwd, home), '--home', create);
  if (variable !== undefined && variable !== '') {
    return namedHome(resolve(cwd, variable), 'SKEIN_HOME', create);
  }
  const place = findProjectRoot(resolve(cwd));
  const found = join(place, '.skein');
  if (create || existsSync(found) || existsSync(join(place, '.git'))) {
    return { ok: true, value: found };
  }
  return refuse({
    kind: 'missing',
    what: `no state directory was found: ${cwd} has no .skein above it and is not in a git repository`,

    next: 'change to the directory of your project, or name the state directory with --home DIR or SKEIN_HOME',
  });
}

function namedHome(path: string, source: string, create: boolean): Outcome<string> {
  const next = `correct ${source}; it is the directory that your program passes as \`home\``;
  if (!existsSync(path)) {
    const isOfRepository = basename(path) === '.skein' && existsSync(join(dirname(path), '.git'));
    if (create || isOfRepository) return { ok: true, value: path };
    return refuse({
      kind: 'missing',
      what: `the state directory ${path} (from ${source}) does not exist`,
      next,
    });
  }
  if (!statSync(path).isDirectory()) {
    return refuse({ kind: 'missing', what: `${path} (from ${source}) is not a directory`, next });
  }
  if (
    create ||
    basename(path) === '.skein' ||
    readdirSync(path).some((entry) => STATE_ENTRIES.includes(entry))
  ) {
    return { ok: true, value: path };
  }
  const inner = join(path, '.skein');
  const hint = existsSync(inner)
    ? `${source}${source === '--home' ? ' ' : '='}${shellWord(inner)}`
    : next;
  return refuse({
    kind: 'missing',
    what: `${path} (from ${source}) is not a state directory: Skein has stored nothing in it`,
    next: hint,
  });
}

/**
 * The directory in which a mesh or a flow keeps its `.skein`: the nearest one upwards that has a
 * `.skein` or `.git`, else `cwd`.
 */
export function findProjectRoot(cwd: string): string {
  for (let at = cwd; ; at = dirname(at)) {
    if (existsSync(join(at, '.skein')) || existsSync(join(at, '.git'))) return at;
    if (dirname(at) === at) return cwd;
  }
}
