/**
 * A repository whose main moves while a run works, and an agent that follows the scripts which a
 * test gives it.
 */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { openRuns } from '../../../src/operations/repo/index.ts';
import { runInProcess } from './process.ts';
import { git, repository } from './repositories.ts';

const KEEP_BOTH = `for f in $(grep -rl '^<<<<<<<' . --exclude-dir=.git); do sed '/^|||||||/,/^=======/d; /^[<>]\\{7\\}/d' $f > ../kept; cat ../kept > $f; done`;

export function project(name, files) {
  const top = repository(name, { value: 'good\n', ...files });
  const outside = dirname(top);
  const script = (title, text) => writeFileSync(join(outside, `${title}.sh`), text);
  script('merge', KEEP_BOTH.replaceAll('../kept', join(outside, 'kept')));
  script(
    'agent',
    `s=$(printf %s "$SKEIN_PROMPT" | sed -n 's/^DO //p' | tail -1)
case $SKEIN_PROMPT in *'is now merged into your files'*) s=merge;; esac
echo $s >> ${outside}/calls; printf %s "$SKEIN_PROMPT" > ${outside}/prompt; sh ${outside}/$s.sh`,
  );
  const typed = async (...args) => {
    const { code, stdout } = await runInProcess(top, args);
    return { ...JSON.parse(stdout), code };
  };
  return {
    top,
    outside,
    script,
    typed,
    /** `tasks` has a script for each id, which may be followed by attributes. */
    run: (tasks, ...flags) => {
      const messages = Object.entries(tasks).flatMap(([key, text]) => {
        const id = key.split(',')[0];
        script(id, text);
        return ['-m', `Task ${id} (id: ${key})\nDO ${id}`];
      });
      const agent = flags.includes('--agent') ? [] : ['--agent', `sh ${outside}/agent.sh`];
      const check = flags.includes('--check') ? [] : ['--check', 'grep -q good value'];
      const agents = flags.includes('--max-agents') ? [] : ['--max-agents', '1'];
      return typed('run', ...messages, ...agent, '--no-sandbox', ...agents, ...check, ...flags);
    },
    reply: (task, text) => {
      script('reply', text);
      return typed('reply', '1', task, '-m', 'DO reply');
    },
    /** The scripts that the agent ran since the last call. */
    calls: () => {
      const path = join(outside, 'calls');
      const all = existsSync(path) ? readFileSync(path, 'utf8').trim().split('\n') : [];
      rmSync(path, { force: true });
      return all;
    },
  };
}

/** What the ledger of run 1 says was sent. */
export async function sentBy(top) {
  const { ledger } = await (await openRuns(top)).value.evidence('1', []);
  return ledger.rows.flatMap(({ body }) => (body?.sent === undefined ? [] : body));
}

/** Null deletes a file. */
export function commit(top, files) {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(top, path)), { recursive: true });
    if (text === null) rmSync(join(top, path));
    else writeFileSync(join(top, path), text);
  }
  git(top, 'add', '--all');
  git(top, 'commit', '-qm', `Change ${Object.keys(files).join(', ')}`);
  return git(top, 'rev-parse', 'HEAD');
}
