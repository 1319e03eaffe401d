/**
 * A team's repository on a real Gitea, with its tickets, a scripted agent, and records of what
 * happens there.
 */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { jsonLines } from '../../features/fleet/running-fleets.ts';
import { scratchProject } from '../../manual/examples.ts';
import type { Gitea } from '../gitea.ts';
import { watchedRepository } from '../watched-repository.ts';

export const BASES = ['main', 'release'];
/** Marks the texts that must never reach the agent. */
export const [CHAT, INTRUDER] = ['CHATTER', 'INTRUDER'];
/** What named people ask of the agent, and what Skein tells it after `/skein retry`. */
export const INSTRUCTIONS = {
  review: 'Please add another file.',
  comment: 'add one more file',
  retry: 'Try again.',
};
/**
 * In each group of six tickets, `rename` and `use` break the check together, and the two `append`s
 * conflict.
 */
const KINDS = ['rename', 'use', 'append', 'append', 'plain', 'foreign'];

/**
 * CI does not run this check, and the forge does not require CI, so neither can hide a fault of
 * Skein's.
 */
const CHECK = `for file in broken-*; do test ! -e "$file" || exit 1; done
for file in *.use; do read -r used < "$file"; test -f "$used" || exit 1; done
! grep -q '^<<<<<<<' list-*
`;
/** The check that the team adds while pull requests are open. Some of them fail it. */
export const NEW_CHECK = 'set -- draft-*; test ! -e "$1"';
const REPAIR = `rm -f broken-*
for file in *.use; do read -r used < "$file"; test -f "$used" || ls "\${used%.*}".* > "$file"; done
sed -i '/^[<=>|]\\{7\\}/d' list-*
`;
// It reports each call before it works, and is told the call's number. Except in a merge, it adds a
// file with that number.
const AGENT = `SKEIN_PROMPT="$* $(cat)"
[[ $SKEIN_PROMPT =~ Job\\ ([0-9]+):\\ ([a-z]+)\\ ([0-9]+) ]]
ticket=\${BASH_REMATCH[1]} kind=\${BASH_REMATCH[2]} group=\${BASH_REMATCH[3]}
[[ $SKEIN_PROMPT == *'is now merged into your files'* ]] && purpose=merge || purpose=task
sh check.sh && found=passing || found=failing
exec 3<> "/dev/tcp/127.0.0.1/$1"
read -r rules <&3
if [[ $rules == outage ]]; then echo '{"type":"result","is_error":true,"api_error_status":500,"result":"Down"}'; exit 1; fi
if [[ $rules == strict && $purpose == merge ]] && rm draft-* 2> /dev/null; then found=failing; fi
if [[ $rules == lax && $kind != append ]]; then echo "draft $ticket" > "draft-$ticket"; fi
printf '%s\\0' "$ticket $purpose $found $SKEIN_PROMPT" >&3
read -r call <&3
if [[ $purpose == task || $found == passing ]]; then
  echo "call $call" > "call-$call.txt"
  rm -f lint-*
  case $kind in
    rename) test ! -e "data-$group.old" || mv "data-$group.old" "data-$group.new" ;;
    use) ls "data-$group".* > "ticket-$ticket.use" ;;
    append) grep -qx "ticket $ticket" "list-$group" || echo "ticket $ticket" >> "list-$group" ;;
  esac
fi
sh repair.sh
echo '{"type":"result","subtype":"success","result":"Finished call '$call'."}'
`;
/** Git runs it while it holds the ref's lock, so the lines are in the order of the updates. */
const RECORD_PUSHES = `#!/bin/sh
case "$1 $PWD" in prepared*/team.git) ;; *) exit 0 ;; esac
while read -r old new ref; do
  case $ref in refs/heads/*) echo "$(date +%s%3N) \${GITEA_PUSHER_NAME:-gitea} $old $new \${ref#refs/heads/}" >> pushes ;; esac
done
`;

export type Site = Awaited<ReturnType<typeof teamSite>>;

export async function teamSite(gitea: Gitea, ticketCount: number) {
  const site = await watchedRepository(gitea, 'team');
  const { repository, maintainer, stranger } = site;
  const people = [maintainer, await gitea.user('team-second'), await gitea.user('team-third')];
  const names = people.map(({ name }) => name);
  for (const name of names.slice(1)) {
    await maintainer.api('PUT', `${repository.path}/collaborators/${name}`, {
      permission: 'write',
    });
  }
  const bare = join(gitea.directory, 'data/gitea-repositories', maintainer.name, 'team.git');
  writeFileSync(join(gitea.directory, 'hooks/reference-transaction'), RECORD_PUSHES, {
    mode: 0o755,
  });

  const calls: {
    at: number;
    ticket: number;
    isMerge: boolean;
    wasFailing: boolean;
    prompt: string;
  }[] = [];
  const listeners = { call: () => {} };
  const conditions = { hasNewCheck: false, isProviderDown: false, refusedCalls: 0 };
  const recorder = createServer((socket) => {
    let text = '';
    socket.on('error', () => {}).setEncoding('utf8');
    if (conditions.isProviderDown) conditions.refusedCalls += 1;
    socket.write(
      `${conditions.isProviderDown ? 'outage' : conditions.hasNewCheck ? 'strict' : 'lax'}\n`,
    );
    socket.on('data', (chunk) => {
      if (!(text += chunk).endsWith('\0')) return;
      const [ticket, purpose, found] = text.split(' ', 3);
      calls.push({
        at: Date.now(),
        ticket: Number(ticket),
        isMerge: purpose === 'merge',
        wasFailing: found === 'failing',
        prompt: text,
      });
      listeners.call();
      socket.end(`${calls.length}\n`);
    });
  });
  await once(recorder.listen(0, '127.0.0.1'), 'listening');

  const tickets = Array.from({ length: ticketCount }, (_, i) => ({
    number: i + 1,
    kind: KINDS[i % 6],
    group: Math.floor(i / 6),
  }));
  const project = scratchProject({
    git: true,
    files: { 'check.sh': CHECK, 'repair.sh': REPAIR, 'agent.sh': AGENT },
  });
  for (const { group } of tickets) {
    project.write({
      [`data-${group}.old`]: `data of group ${group}\n`,
      [`group-${group}.use`]: `data-${group}.old\n`,
      [`list-${group}`]: `list ${group}\n`,
    });
  }
  project.write({
    'skein.yaml': `forge: gitea
watch: { people: [${names.join(', ')}], merge: true, seconds: ${Math.ceil(ticketCount / 6)} }
checks: [{ command: sh check.sh, kind: build }]
sandbox: { services: [${recorder.address().port}] }
agents: { script: { preset: claude, price: 0.1 } }\n`,
  });
  project.commit();
  // Only a preset can report a provider's failure, so the script stands in for Claude Code.
  const bin = join(gitea.directory, 'bin');
  mkdirSync(bin);
  const standIn = `#!/bin/sh
case "$*" in --version|--help) echo '2.1.358 (Claude Code)' ;; *) exec bash agent.sh ${recorder.address().port} "$@" ;; esac\n`;
  writeFileSync(join(bin, 'claude'), standIn, { mode: 0o755 });
  project.env.PATH = `${bin}:${project.env.PATH}`;
  const run = async (cwd: string, program: string, ...args: string[]) =>
    (await promisify(execFile)(program, args, { cwd, env: project.env })).stdout.trim();
  await run(project.directory, 'git', 'remote', 'add', 'origin', site.remoteUrl);
  for (const base of BASES) {
    await run(
      project.directory,
      'git',
      'push',
      repository.remoteUrlAs(maintainer),
      `main:refs/heads/${base}`,
    );
    const rule = {
      rule_name: base,
      enable_push: true,
      enable_push_whitelist: true,
      push_whitelist_usernames: names,
    };
    await maintainer.api('POST', `${repository.path}/branch_protections`, rule);
  }
  for (const { number, kind, group } of tickets) {
    const [title, person] = [`Job ${number}: ${kind} ${group}`, people[number % 3]];
    if (kind === 'foreign') {
      await repository.issue(stranger, `${INTRUDER} wants this`);
      await repository.comment(person, number, title);
    } else {
      await repository.issue(person, title);
    }
    await repository.label(person, number, 'skein');
  }

  const logFile = join(project.directory, '../log');
  const wholeLines = (file: string) =>
    readFileSync(file, { encoding: 'utf8', flag: 'a+' }).replace(/[^\n]*$/, '');
  return {
    ...site,
    people,
    tickets,
    project,
    bare,
    calls,
    listeners,
    conditions,
    logFile,
    run,
    /** Runs git in Gitea's repository, which keeps the objects of removed commits. */
    git: (...args: string[]) => run(bare, 'git', ...args),
    log: () => jsonLines(wholeLines(logFile)),
    /**
     * Every update of a branch, oldest first. `from` and `to` are null if the branch is missing.
     */
    pushes: () =>
      [
        ...wholeLines(join(bare, 'pushes')).matchAll(
          /(\d+) (\S+) (?:0{40}|(\w+)) (?:0{40}|(\w+)) (\S+)\n/g,
        ),
      ].map(([, at, by, from = null, to = null, branch]) => ({
        at: Number(at),
        by,
        from,
        to,
        branch,
      })),
    [Symbol.dispose]: () => (recorder.close(), site[Symbol.dispose]()),
  };
}

export const branchOf = (ticket: number): string => `skein/ticket-${ticket}`;
