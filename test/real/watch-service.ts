/** `skein watch` on a repository of a real Gitea, with an agent that is a shell script. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { jsonLines } from '../features/fleet/running-fleets.ts';
import { scratchProject } from '../manual/examples.ts';
import { sharedGitea } from './gitea.ts';
import { watchedRepository } from './watched-repository.ts';

/** Unique, so that the process of a hanging agent can be told from those of other test files. */
const HANG_SECONDS = `987.${process.pid}`;
// Each turn adds a line to a file that is named after the ticket.
const AGENT = `case "$1" in
  *Resume*) ;;
  *Hang*) exec sleep ${HANG_SECONDS} ;;
  *workflow*) mkdir -p .github/workflows; echo 'on: push' > .github/workflows/ci.yml; exit ;;
  *Spy*) cat "$2" "$(dirname "$2")"/*; echo 'Was that all?'; exit ;;
esac
echo turn >> "$(echo "$1" | grep -o 'file-[a-z]*' | head -1).txt"
`;
export const SLOWLY = { timeout: 180_000, interval: 200 };
/** For conditions that start a process, here or in Gitea. */
export const RARELY = { ...SLOWLY, interval: 1000 };

export async function watched(name: string, settings = '', flags = '', files = {}) {
  const site = await watchedRepository(await sharedGitea(), name);
  const project = scratchProject({ files: { 'agent.sh': AGENT, ...files } });
  const tokenFile = join(project.directory, '../secrets/token');
  const yaml = `forge: gitea
watch: { people: [${site.maintainer.name.toUpperCase()}], seconds: 0.5, ${settings} }
checks: [{ command: sh -n agent.sh, kind: build }]
agents: { script: { command: 'sh agent.sh {prompt} ${tokenFile}', price: 1 } }\n`;
  writeFileSync(join(project.directory, 'skein.yaml'), yaml);
  const setUp = `git init -qb main && git add -A && git -c user.name=t -c user.email=t@example.invalid commit -qm first
    git remote add origin ${site.remoteUrl} && git push -q ${site.repository.remoteUrlAs(site.maintainer)} main`;
  execFileSync('sh', ['-ec', setUp], { cwd: project.directory, stdio: 'pipe' });
  mkdirSync(join(tokenFile, '..'));
  writeFileSync(tokenFile, site.bot.token);
  const start = () =>
    project.start(
      `SKEIN_FORGE_TOKEN_FILE=${tokenFile} exec skein watch --agent script ${flags} >> ../log`,
    );
  const running = start();
  const events = () =>
    jsonLines(
      readFileSync(join(project.directory, '../log'), { encoding: 'utf8', flag: 'a+' }).replace(
        /[^\n]*$/,
        '',
      ),
    );
  const statuses = (ticket: number) => events().filter((one) => one.ticket === String(ticket));
  const states = (ticket: number) =>
    statuses(ticket).flatMap(({ state }, i, all) => (state === all[i - 1]?.state ? [] : state));
  const file = async (ticket: number, path: string) =>
    atob(
      (
        await site.maintainer.api(
          'GET',
          `${site.repository.path}/contents/${path}?ref=skein/ticket-${ticket}`,
        )
      ).content,
    );
  return Object.assign(site, {
    project,
    running,
    start,
    tokenFile,
    events,
    states,
    reaches: (ticket: number, state: string) =>
      expect.poll(() => states(ticket).at(-1), SLOWLY).toBe(state),
    open: (title: string) => site.repository.issue(site.maintainer, title, '', ['skein']),
    file,
    turns: async (ticket: number, stem: string) =>
      (await file(ticket, `${stem}.txt`)).split('\n').length - 1,
    /** Why each of the ticket's rounds was started. */
    causes: (ticket: number) => [
      ...new Map(
        statuses(ticket).flatMap(({ state, work, detail }) =>
          state === 'working' ? [[work, detail.replace('started by ', '')]] : [],
        ),
      ).values(),
    ],
    isHanging: () =>
      execFileSync('ps', ['-axo', 'args='])
        .toString()
        .split('\n')
        .includes(`sleep ${HANG_SECONDS}`),
  });
}
