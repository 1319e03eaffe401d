// A team works with `skein watch` on a real Gitea, at seeded random, while the service is killed.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { seededRandom } from '../../src/core/kernel/index.ts';
import { scaled, SEED } from '../seeds.ts';
import { hasGitea, startGitea } from './gitea.ts';
import { checkTeam } from './team/checker.ts';
import { team } from './team/people.ts';
import { branchOf, type Site, teamSite } from './team/site.ts';

const SIZE = scaled(
  { tickets: 6, kills: 2, repeats: 1, pauseMsMax: 3000 },
  { tickets: 30, kills: 10, repeats: 10, pauseMsMax: 40_000 },
);
/**
 * A kill comes when the agent is called, or when Gitea has carried out such a write and Skein has
 * not yet heard of it.
 */
const KILL_POINTS = [/receive-pack$/, /\/merge$/, /^agent$/, /comments/, /pulls/];
/** If its point does not come within this many events, any other will do. */
const KILL_PATIENCE = 40;
/** If nothing happens for this long, the checker reports the tickets that are stuck. */
const STALLED_MS = 180_000;

it.skipIf(!hasGitea)(
  `with Gitea, users' actions on ${SIZE.tickets} tickets take precedence, and base branches stay green across ${SIZE.kills} kills`,
  { timeout: scaled(900_000, 3_600_000) },
  async ({ annotate, signal }) => {
    await annotate(
      `a run for every round, and a restart after every kill; SKEIN_CHAOS_SEED=${SEED}`,
    );
    const random = seededRandom(SEED);
    await using gitea = await startGitea('[actions]\nENABLED = false');
    using site = await teamSite(gitea, SIZE.tickets);
    const people = await team(site, random.stream('people'), SIZE);
    const startedAt = Date.now();
    const service = killedService(
      site,
      random.stream('kills').below(KILL_POINTS.length),
      people.progress,
    );

    let [activity, activeAt] = [0, Date.now()];
    while (
      !(people.isFinished() && service.kills.length === SIZE.kills) &&
      Date.now() - activeAt < STALLED_MS
    ) {
      signal.throwIfAborted();
      await service.keepRunning(people.isFinished());
      await people.step();
      const now =
        site.log().filter(({ event }) => event === 'ticket').length + people.journal.length;
      if (now !== activity) [activity, activeAt] = [now, Date.now()];
      await sleep(500);
    }
    await service.stop();

    const { violations, races, merged, causes } = await checkTeam(site, service);
    const seconds = Math.round((Date.now() - startedAt) / 1000);
    const figures = {
      seed: SEED,
      seconds,
      merged,
      kills: service.kills.length,
      rounds: causes.length,
      calls: site.calls.length,
    };
    await annotate(JSON.stringify({ ...figures, races, actions: people.counts }));
    const statuses = site
      .log()
      .map((one) => `${one.time} ticket ${one.ticket}: ${one.summary ?? one.event}: ${one.detail}`);
    const ofTicket = `ticket ${/\(ticket (\d+)\)/.exec(violations.join())?.[1]}:`;
    const story = [...people.journal, ...statuses]
      .filter((line) => line.includes(ofTicket))
      .toSorted();
    expect(site.calls.length).toBeGreaterThanOrEqual(SIZE.tickets);
    expect(violations, story.join('\n')).toEqual([]);
    expect(service.kills.length).toEqual(SIZE.kills);
    expect(people.isFinished()).toBe(true);
    expect(site.conditions).toMatchObject({ hasNewCheck: true, isProviderDown: false });
    expect(people.counts).toHaveProperty(['change the merge style']);
    expect(statuses.join()).toContain('waiting for the provider');

    await plantViolations(site);
    const rules = (await checkTeam(site, service)).violations.map((one) => one.split(':')[0]);
    expect(new Set(rules)).toEqual(
      new Set(['base', 'cause', 'check', 'merge', 'progress', 'removed']),
    );
  },
);

/** Runs `skein watch`, with kills that are spread evenly over `progress`. */
function killedService(site: Site, firstPoint: number, progress: () => number) {
  const pidFile = join(site.project.directory, '../pid');
  const command = `echo $$ > ${pidFile}; exec skein watch --agent script --max-cost-day 1000 >> ${site.logFile}`;
  const kills: number[] = [];
  const [reads, lastLooks] = [new Map<string, number>(), new Map<number, number>()];
  let [isUp, isKilled, skipped] = [false, false, 0];
  const start = () => {
    const started = site.project.start(command, { env: { SKEIN_FORGE_TOKEN: site.bot.token } });
    void started.ended.then((result) => (ended = result));
    return started;
  };
  let [running, ended] = [start(), null];
  const event = (name: string, isForced = false) => {
    if (
      !isUp ||
      kills.length === SIZE.kills ||
      (!isForced && progress() < (kills.length + 0.5) / (SIZE.kills + 1))
    ) {
      return;
    }
    const point = KILL_POINTS[(firstPoint + kills.length) % KILL_POINTS.length];
    if (!isForced && !point.test(name) && (skipped += 1) < KILL_PATIENCE) return;
    process.kill(Number(readFileSync(pidFile, 'utf8')), 'SIGKILL');
    kills.push(Date.now());
    reads.clear();
    [isUp, isKilled, skipped] = [false, true, 0];
  };
  site.listeners.call = () => event('agent');
  site.hooks.after = async ({ method, url }) =>
    void (method === 'GET' || url.endsWith('upload-pack') || event(url));
  site.hooks.refuse = ({ method, url }) => {
    if (method === 'GET') reads.set(url, Date.now());
    const pull = /\/pulls\/(\d+)\/merge$/.exec(url)?.[1];
    const ticket =
      pull && site.log().find(({ pullRequest }) => pullRequest?.endsWith(`/${pull}`))?.ticket;
    if (ticket) {
      lastLooks.set(
        Number(pull),
        reads.get(`/api/v1${site.repository.path}/issues/${ticket}`) ?? Infinity,
      );
    }
    return null;
  };
  const hasStarted = () =>
    site.log().filter(({ event: name }) => name === 'watching').length > kills.length;
  return {
    kills,
    lastLooks,
    /**
     * Restarts it after a kill. Once it `isIdle`, no kill point will come, so the remaining kills
     * happen here.
     */
    async keepRunning(isIdle: boolean) {
      if (ended !== null) {
        expect(isKilled, ended.stderr + readFileSync(site.logFile, 'utf8').slice(-2000)).toBe(true);
        [running, ended, isKilled] = [start(), null, false];
      }
      isUp = !isKilled && hasStarted();
      if (isIdle) event('', true);
    },
    stop: () => ((isUp = false), running.stop()),
  };
}

/**
 * Breaks every rule of the checker, mostly with Skein's account and on the ticket that the stranger
 * has reopened.
 */
async function plantViolations({ repository, maintainer, bot, git, pullOf, calls, tickets }: Site) {
  const ticket = tickets.find(({ kind }) => kind === 'foreign').number;
  const [branch, { number, base }] = [branchOf(ticket), await pullOf(ticket)];
  const pull = `${repository.path}/pulls/${number}`;
  await maintainer.api('PATCH', repository.path, {
    has_pull_requests: true,
    allow_merge_commits: true,
  });
  await bot.api('PATCH', pull, { base: base.label === 'main' ? 'release' : 'main' });
  await bot.api('PATCH', pull, { base: base.label });
  const removed = await repository.commit(maintainer, branch, 'broken-planted.txt', 'planted\n');
  await git(
    'push',
    '--force',
    repository.remoteUrlAs(maintainer),
    `${removed}^:refs/heads/${branch}`,
  );
  await git('push', repository.remoteUrlAs(bot), `${removed}:refs/heads/${branch}`);
  // Gitea refuses a merge until it has examined the push.
  await expect
    .poll(() => bot.api('POST', `${pull}/merge`, { Do: 'merge' }), {
      timeout: STALLED_MS,
      interval: 1000,
    })
    .toBeNull();
  calls.push({ ...calls[0], at: Date.now() });
  tickets.push({
    ...tickets[0],
    number: await repository.issue(maintainer, 'Forgotten', '', ['skein']),
  });
}
