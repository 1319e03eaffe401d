/**
 * Records what a release stores for a fleet that is killed with open work, as the fixtures of
 * `test/migrations`. PACKAGE is the directory of that release: an installation, or a checkout with
 * its dependencies. With the URL of an empty database, the fixture is a dump of a cluster, which
 * needs `pg_dump`. Without it, it is the state directory of an embedded fleet.
 *
 * Usage: node tools/record-fixtures.ts VERSION PACKAGE [POSTGRES_URL]
 */
import { execFileSync, spawnSync } from 'node:child_process';
import {
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { hostname, tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { brotliCompressSync } from 'node:zlib';

const TESTS = join(import.meta.dirname, '../test/migrations/features/fleet');
/**
 * An embedded fleet is recorded in the year 2200. A host's time never goes back, so no idempotency
 * key has expired when a test opens the fixture. A cluster refuses a clock that differs from the
 * database's.
 */
const FUTURE_CLOCK = `data:text/javascript,
  const { now } = Date;
  Date.now = () => now() + ${Date.UTC(2200, 0) - Date.now()};`;

/** SQLite's shared memory, and the files that have the paths of sockets. */
const TRANSIENT_FILE = /-shm$|\.path$|^socket-directory$/;

const [version, given, store] = process.argv.slice(2);
if (version === undefined || given === undefined) {
  throw new Error('usage: node tools/record-fixtures.ts VERSION PACKAGE [POSTGRES_URL]');
}
const release = realpathSync(given);
const directory = realpathSync(mkdtempSync(join(tmpdir(), 'skein-fixture-')));

try {
  const facts = runRelease(version);
  const files =
    store === undefined
      ? readStateDirectory(join(directory, 'home'))
      : { 'dump.sql': dumpDatabase(store) };
  for (const [name, content] of Object.entries(files)) {
    const path = [directory, release, TESTS].find((candidate) => content.includes(candidate));
    if (path !== undefined) throw new Error(`${name} contains the path ${path}`);
  }

  const fixture = join(
    TESTS,
    'fixtures',
    `${version}-${store === undefined ? 'embedded' : 'postgres'}.json.br`,
  );
  writeFileSync(fixture, brotliCompressSync(JSON.stringify({ ...facts, files })));
  console.log(`wrote ${relative('.', fixture)}`);
} finally {
  rmSync(directory, { recursive: true, force: true });
}

function runRelease(name: string): object {
  const entryPoints = JSON.parse(readFileSync(join(release, 'package.json'), 'utf8')).exports['.'];
  const isCheckout = existsSync(join(release, entryPoints['skein-source'] ?? 'src'));
  const entryPoint = join(release, entryPoints[isCheckout ? 'skein-source' : 'default']);
  const flags = [
    ...(isCheckout ? ['--conditions=skein-source'] : []),
    ...(store === undefined ? ['--import', FUTURE_CLOCK] : []),
  ];
  const { stdout } = spawnSync(
    process.execPath,
    [...flags, join(TESTS, 'record.ts'), name, entryPoint, 'home', store ?? ''],
    {
      cwd: directory,
      env: { PATH: process.env['PATH'], HOME: directory },
      stdio: ['ignore', 'pipe', 'inherit'],
      encoding: 'utf8',
      timeout: 120_000,
    },
  );
  if (stdout === '') throw new Error(`the fleet did not reach its last state under ${name}`);
  return JSON.parse(stdout);
}

/** The files by their paths, with one character for each byte. */
function readStateDirectory(home: string): Record<string, string> {
  const paths = readdirSync(home, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && !TRANSIENT_FILE.test(entry.name))
    .map((entry) => join(entry.parentPath, entry.name));
  return Object.fromEntries(
    paths.map((path) => [relative(home, path), readFileSync(path, 'latin1')]),
  );
}

/** Only recent versions of `psql` know the command `\restrict`. */
function dumpDatabase(url: string): string {
  const dump = execFileSync('pg_dump', ['--no-owner', '--no-privileges', url], {
    encoding: 'latin1',
    maxBuffer: 2 ** 28,
  });
  return dump
    .replaceAll(/^\\(?:un)?restrict .*\n/gm, '')
    .replaceAll(directory, '/recorder')
    .replaceAll(`"${hostname()}"`, '"recorder"');
}
