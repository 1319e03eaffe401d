/**
 * A repository with a bare remote, a scripted coding agent that costs 0.25 USD for each attempt,
 * and a fleet that calls it.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { agent, codingAgent, defineContract, fleet, Type } from 'skein';
import { git, repository } from '../../features/runs/repositories.ts';

/**
 * Obeys the last line `USE word` of its prompt, and otherwise asks. While the file `gate` exists,
 * it waits.
 */
const SCRIPT = `
here=$(dirname "$0"); echo $$ >> "$here/starts"; printf %s "$SKEIN_PROMPT" > "$here/prompt"
while [ -e "$here/gate" ]; do sleep 0.05; done
word=$(printf '%s\\n' "$SKEIN_PROMPT" | sed -n 's/^USE //p' | tail -1)
if grep -q '^<<<<<<<' notes; then sed -i.bak '/^[<=>|]\\{7\\}/d' notes; rm notes.bak
elif [ -n "$word" ]; then echo "$word" >> notes; else echo 'Which word?'; fi`;

export function scene(yaml = '', price = ', price: 0.25') {
  const top = repository('coding', { value: 'good\n', notes: 'one\n' });
  const at = (name) => join(dirname(top), name);
  writeFileSync(at('agent.sh'), SCRIPT);
  const config = `checks: [grep -q good value]\nagents: { script: { command: 'sh ${at('agent.sh')}'${price} } }\n${yaml}`;
  writeFileSync(join(top, 'skein.yaml'), config);
  git(top, 'add', '-A');
  git(top, 'commit', '-qm', 'Configure');
  git(top, 'clone', '-q', '--bare', '.', at('origin.git'));
  git(top, 'remote', 'add', 'origin', at('origin.git'));
  const starts = () =>
    existsSync(at('starts'))
      ? readFileSync(at('starts'), 'utf8').trim().split('\n').map(Number)
      : [];
  let clones = 0;
  const clone = (name = `clone-${++clones}`) => (
    git(top, 'clone', '-q', at('origin.git'), at(name)),
    at(name)
  );
  /** A person appends a line to a file on a branch of the remote. */
  const push = (branch, file, line) => {
    const copy = clone();
    git(copy, 'checkout', '-q', branch);
    writeFileSync(join(copy, file), `${line}\n`, { flag: 'a' });
    git(copy, 'add', '-A');
    git(copy, 'commit', '-qm', line);
    git(copy, 'push', '-q');
    return git(copy, 'rev-parse', 'HEAD');
  };
  return { top, at, origin: at('origin.git'), starts, clone, push };
}

export const Job = defineContract('job', Type.Object({ request: Type.Unknown() }), {
  result: Type.Unknown(),
});

export function team(top, options = {}, shared = {}) {
  const coder = codingAgent('coder', {
    repository: top,
    agent: 'script',
    maxCostUsd: 5,
    request: { sandbox: false },
    ...options,
  });
  const lead = agent('lead', { offers: [Job] }, ({ request }, ctx) =>
    ctx.call(coder.contract, request),
  );
  return { coder, definition: fleet({ name: 'team', agents: [coder, lead], ...shared }) };
}

export function isRunning(pid) {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}
