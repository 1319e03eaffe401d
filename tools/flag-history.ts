/**
 * Prints the flags that the last commits of a repository would get, and how many commits two simple rules would flag instead.
 * Usage: node tools/flag-history.ts REPOSITORY [COMMITS] [SKIP]
 */
import { spawnSync } from 'node:child_process';
import { declaresDependencies } from '../src/features/run/core/screening/declared-dependencies.ts';
import { readPatch } from '../src/features/run/core/screening/patch.ts';
import { flagChange, screen } from '../src/features/run/core/screening/screen.ts';

const [repository = '.', count = '500', skip = '0'] = process.argv.slice(2);
const KEYWORDS = /\b(?:fetch|curl|wget|requests|socket|https?)\b/;

function git(...args: string[]): string {
  return spawnSync('git', ['-C', repository, ...args], { encoding: 'utf8', maxBuffer: 2 ** 29 }).stdout;
}

const log = git('log', '--no-merges', `-${count}`, `--skip=${skip}`, '-p', '-M', '--format=%x00%h');
const totals = { commits: 0, 'new-dependency': 0, 'manifest edited': 0, 'network-call': 0, 'keyword added': 0 };
for (const entry of log.split(/^\0/m).slice(1)) {
  const commit = entry.slice(0, entry.indexOf('\n'));
  const { paths, added } = readPatch(entry);
  const versions = screen({ files: [], patch: entry }, [], null).mayBeFlagged.map(
    (path) => [path, { before: git('show', `${commit}^:${path}`), after: git('show', `${commit}:${path}`) }] as const,
  );
  const flags = flagChange(new Map(versions));
  for (const { kind, detail } of flags) console.log(`${commit} ${kind}: ${detail}`);
  for (const kind of ['new-dependency', 'network-call'] as const)
    totals[kind] += Number(flags.some((flag) => flag.kind === kind));
  totals['manifest edited'] += Number(paths.some(declaresDependencies));
  totals['keyword added'] += Number(added.some(({ text }) => KEYWORDS.test(text)));
  totals.commits += 1;
}
console.log(JSON.stringify(totals));
