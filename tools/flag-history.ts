/**
 * Prints what the heuristics of screening find in the last commits of a repository, and how many
 * commits two simple rules would flag instead. A commit's message stands for its task. Usage: node
 * tools/flag-history.ts REPOSITORY [COMMITS] [SKIP]
 */
import { declaresDependencies } from '../src/features/runs/verdict/core/screening/declared-dependencies.ts';
import { readPatch } from '../src/features/runs/verdict/core/screening/patch.ts';
import * as functions from '../src/features/runs/verdict/pure-functions.ts';
import { screenChange } from '../src/features/runs/verdict/screen-change.ts';
import { direct } from '../src/runtime/embedded/exec.ts';
import { gitOk } from '../src/features/runs/workspace/io/repository/git.ts';
import { diffTrees } from '../src/features/runs/workspace/io/repository/take.ts';

const [repository = '.', count = '500', skip = '0'] = process.argv.slice(2);
const KEYWORDS = /\b(?:fetch|curl|wget|requests|socket|https?)\b/;
const HEURISTICS = new Set(['test-specific', 'loosened-test', 'stub', 'stray-file', 'suppression']);

const io = { exec: direct };
const inside = { cwd: repository };
const byName = new Map(Object.entries(functions));
const pure = {
  run: async (name: string, input: unknown): Promise<unknown> => byName.get(name)!(input as never),
};
const range = ['--no-merges', '--min-parents=1', `-${count}`, `--skip=${skip}`];
const log = await gitOk(io, ['log', ...range, '--format=%x00%H %P %B'], inside);
const totals: Record<string, number> = {};
for (const entry of log.split('\0').slice(1)) {
  const [commit = '', base = '', ...words] = entry.split(' ');
  const { files, diff } = await diffTrees(io, inside, base, commit);
  const patch = diff ?? Buffer.alloc(0);
  // Without checks, only a suppression for a whole file counts.
  const spec = { title: '', text: words.join(' '), claims: [], checks: [] };
  const checks = [
    { name: 'none', command: 'true', directory: '', source: 'skein.yaml checks' },
  ] as never;
  const { review, flagged } = await screenChange(
    pure,
    { repository, base, spec, checks },
    { commit, files, patch },
    io,
  );
  const held = review.filter(({ kind }) => HEURISTICS.has(kind));
  for (const { kind, detail } of [...held, ...flagged]) {
    console.log(`${commit.slice(0, 8)} ${kind}: ${detail}`);
  }
  const { paths, added } = readPatch(patch.toString());
  const counted = new Set<string>(['commits', ...[...held, ...flagged].map(({ kind }) => kind)]);
  if (held.length > 0) counted.add('held');
  if (paths.some(declaresDependencies)) counted.add('manifest edited');
  if (added.some(({ text }) => KEYWORDS.test(text))) counted.add('keyword added');
  for (const name of counted) totals[name] = (totals[name] ?? 0) + 1;
}
console.log(JSON.stringify(totals));
