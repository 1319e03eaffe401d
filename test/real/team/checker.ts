/**
 * Judges what `skein watch` did on a team's repository. It uses none of Skein's code or state: only
 * git, Gitea's API, the agent's record of its calls, Skein's log, and the times of the kills and of
 * Skein's requests.
 */
import { join } from 'node:path';
import { BASES, branchOf, CHAT, INSTRUCTIONS, INTRUDER, NEW_CHECK, type Site } from './site.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

export interface Observations {
  readonly kills: readonly number[];
  /**
   * By pull request: when Skein last began to read its ticket before it asked for the merge, in the
   * same process.
   */
  readonly lastLooks: ReadonlyMap<number, number>;
}

/**
 * Each violation starts with the name of its rule. `races` are merges over something that a person
 * did after Skein's last look. No client can prevent those, because Gitea makes a merge conditional
 * only on the head commit.
 */
export async function checkTeam(site: Site, witnessed: Observations) {
  const violations = [...(await failingBases(site)), ...(await returnedCommits(site))];
  const races: string[] = [];
  const histories = await readHistories(site);
  for (const history of histories) {
    const found = [
      ...changedBase(site, history),
      ...unfinished(site, history),
      ...(await uncausedCalls(site, history, witnessed)),
    ];
    const lookedAt = witnessed.lastLooks.get(history.pull?.number) ?? Infinity;
    for (const { text, at } of await objectionsToMerge(site, history)) {
      if (at < lookedAt) found.push(`merge: ${text}`);
      else races.push(`ticket ${history.number}: ${text}`);
    }
    violations.push(...found.map((text) => `${text} (ticket ${history.number})`));
  }
  const merged = histories.filter(({ pull }) => pull?.merged).length;
  const causes = histories.flatMap(({ rounds }) => rounds.map(({ cause }) => cause));
  return { violations, races, merged, causes };
}

type History = Awaited<ReturnType<typeof readHistories>>[0];
const lines = (text: string) => text.split('\n').filter((line) => line !== '');

async function readHistories(site: Site) {
  const get = (path: string) => site.maintainer.api('GET', site.repository.path + path);
  const pulls = await site.pulls();
  const histories = [];
  for (const { number } of site.tickets) {
    const own = pulls.filter(({ head }) => head.label === branchOf(number));
    const [pull] = own;
    const reviews = pull === undefined ? [] : await get(`/pulls/${pull.number}/reviews`);
    const timeline = async (index: number | undefined) =>
      (index === undefined ? [] : await get(`/issues/${index}/timeline`)).map((event) => ({
        ...event,
        by: event.user?.login,
        // The latest time at which it can have happened: Gitea has whole seconds.
        at: Date.parse(event.created_at) + 1000,
        review:
          event.type === 'review' ? reviews.find(({ id }) => id === event.review_id).state : null,
      }));
    const statuses = site.log().filter(({ ticket }) => ticket === String(number));
    const [onTicket, onPull] = [await timeline(number), await timeline(pull?.number)];
    histories.push({
      number,
      pull,
      pullCount: own.length,
      onTicket,
      onPull,
      statuses,
      rounds: roundsOf(statuses),
    });
  }
  return histories;
}

/**
 * A round is logged a moment after its start, so it lasts from the status before it to the status
 * after it.
 */
function roundsOf(statuses) {
  const isIn = (work: string) => (one) => one.state === 'working' && one.work === work;
  return [...new Set<string>(statuses.flatMap(({ work }) => work ?? []))].map((work) => {
    const [first, last] = [statuses.findIndex(isIn(work)), statuses.findLastIndex(isIn(work))];
    const timeOf = (at: number, otherwise: number) =>
      at in statuses ? Date.parse(statuses[at].time) : otherwise;
    const cause = /^started by (.+)/.exec(statuses[first]?.detail)?.[1] ?? '';
    return { work, cause, from: timeOf(first - 1, 0), until: timeOf(last + 1, Infinity) };
  });
}

async function failingBases({ git, run, project, pushes }: Site): Promise<string[]> {
  const found = [];
  for (const { to: commit } of pushes().filter(({ branch }) => BASES.includes(branch))) {
    const directory = temporaryDirectory('check', join(project.directory, '..'));
    await git('archive', '--output', join(directory, 'tree.tar'), commit);
    await run(directory, 'tar', '-xf', 'tree.tar');
    if (
      (await run(directory, 'sh', '-ec', `sh check.sh; ${NEW_CHECK}`).catch(() => null)) === null
    ) {
      found.push(`check: it fails at ${await git('log', '-1', '--format=%h %s', commit)}`);
    }
  }
  return found;
}

/** Files with a unique name show a removed change that returns in a new commit. */
async function returnedCommits({ git, pushes, bot }: Site): Promise<string[]> {
  const found = [];
  const removed = new Set<string>();
  const byPeople = new Set<string>();
  const byBot = new Set<string>();
  const tips = new Map<string, string | null>();
  const contents = async (...commits: string[]) => {
    const all = lines(await git('rev-list', ...commits));
    for (const commit of commits) {
      all.push(
        ...lines(await git('ls-tree', '--name-only', commit)).filter((name) =>
          /^(?:call|note)-/.test(name),
        ),
      );
    }
    return new Set(all);
  };
  for (const { by, from, to, branch } of pushes()) {
    tips.set(branch, to);
    if (to === null) continue;
    const now = await contents(to);
    const lost = from === null ? new Set<string>() : (await contents(from)).difference(now);
    for (const item of now) {
      if (!byBot.has(item) && !byPeople.has(item)) (by === bot.name ? byBot : byPeople).add(item);
    }
    if (by === bot.name) {
      for (const one of now.intersection(removed)) {
        found.push(`removed: Skein pushed ${one} to ${branch} again`);
      }
      if ([...lost].some((item) => !item.includes('.') && byPeople.has(item))) {
        found.push(`removed: Skein overwrote ${from} on ${branch}`);
      }
      continue;
    }
    for (const one of now) removed.delete(one);
    if (lost.size > 0) {
      for (const one of lost.difference(await contents(...BASES.map((base) => tips.get(base))))) {
        removed.add(one);
      }
    }
  }
  for (const one of lines(await git('rev-list', '--branches'))) {
    if (removed.has(one)) found.push(`removed: ${one} is reachable`);
  }
  return found;
}

function changedBase({ bot }: Site, { pull, pullCount, onPull }: History): string[] {
  const changes = onPull.filter(({ type }) => type === 'change_target_branch');
  const chosen = changes.findLast(({ by }) => by !== bot.name)?.new_ref ?? 'main';
  return [
    ...changes
      .filter(({ by }) => by === bot.name)
      .map(({ new_ref }) => `base: Skein changed it to ${new_ref}`),
    ...(pull === undefined || pull.base.label === chosen
      ? []
      : [`base: it is ${pull.base.label} instead of ${chosen}`]),
    ...(pullCount > 1 ? [`base: there are ${pullCount} pull requests`] : []),
  ];
}

/** The event that keeps a ticket from being active, if any. */
function deactivation({ stranger }: Site, events) {
  const state = events.findLast(({ type }) => type === 'close' || type === 'reopen');
  const label = events.findLast(({ type }) => type === 'label');
  if (state?.type === 'close' || (state?.by === stranger.name && state.id > label.id)) return state;
  return label.body === '1' ? undefined : label;
}

function unfinished(site: Site, { pull, onTicket, statuses }: History): string[] {
  const failures = statuses
    .filter(({ state }) => state === 'failed')
    .map(({ detail }) => `progress: it failed: ${detail}`);
  const isDone = pull?.merged === true || deactivation(site, onTicket) !== undefined;
  return isDone
    ? failures
    : [...failures, `progress: it is active, but its status is "${statuses.at(-1)?.summary}"`];
}

/**
 * What stood against the merge when it happened, and since when. Gitea numbers the events of all
 * timelines in one sequence.
 */
async function objectionsToMerge(site: Site, { pull, onTicket, onPull }: History) {
  if (pull?.merged !== true) return [];
  const { id } = onPull.find(({ type }) => type === 'merge_pull');
  const before = (events) => events.filter((one) => one.id < id);
  const found = [];
  const inactive = deactivation(site, before(onTicket));
  if (inactive !== undefined) {
    found.push({
      at: inactive.at,
      text: `its last event was "${inactive.type}" by ${inactive.by}`,
    });
  }
  const decisions = before(onPull).filter(
    ({ review }) => review === 'APPROVED' || review === 'REQUEST_CHANGES',
  );
  for (const { by, at, review } of new Map(decisions.map((one) => [one.by, one])).values()) {
    if (review === 'REQUEST_CHANGES') found.push({ at, text: `${by} had requested changes` });
  }
  const base = site
    .pushes()
    .find(({ to, branch }) => to === pull.merge_commit_sha && branch === pull.base.label).from;
  const head = await site.git('rev-parse', `refs/pull/${pull.number}/head`);
  if ((await site.git('merge-base', base, head)) !== base) {
    const moves = [
      site.pushes().find(({ to }) => to === base),
      ...onPull.filter(({ type }) => type === 'change_target_branch'),
    ];
    const at = Math.max(0, ...moves.filter(({ by }) => by !== site.bot.name).map((one) => one.at));
    found.push({ at, text: `its head lacked ${base} of ${pull.base.label}` });
  }
  const state = await ciState(site, head);
  if (state !== 'success') found.push({ at: 0, text: `its CI had the state "${state}"` });
  return found;
}

async function ciState(
  { maintainer, repository }: Site,
  commit: string,
): Promise<string | undefined> {
  const { statuses } = await maintainer.api('GET', `${repository.path}/commits/${commit}/status`);
  return statuses?.find(({ context }) => context === 'ci')?.status;
}

/**
 * Every round names a cause that really occurred, and every call is the one that its round needed.
 */
async function uncausedCalls(
  site: Site,
  { number, onTicket, onPull, rounds }: History,
  { kills }: Observations,
): Promise<string[]> {
  const found = [];
  const pushes = site
    .pushes()
    .filter(({ branch, to }) => branch === branchOf(number) && to !== null);
  const byPeople = pushes.filter(({ by }) => by !== site.bot.name);
  const events = [...onTicket, ...onPull];
  const named = events.filter(({ by }) => site.people.some(({ name }) => name === by));
  const comments = (text: string) =>
    named.filter(({ type, body }) => type === 'comment' && body.startsWith(text));
  let failedCommits = 0;
  for (const { to } of pushes) if ((await ciState(site, to)) === 'failure') failedCommits += 1;
  // A round that people have stopped is started again.
  const stops = named.filter(
    ({ type, body }) => type === 'close' || (type === 'label' && body !== '1'),
  ).length;
  const occurrences = new Map<string, number>([
    ['a new ticket', 1],
    ['failed CI', failedCommits],
    ['audit', 0],
    ['/skein retry', comments('/skein retry').length],
    ['an approval by', comments('/skein approve').length],
    ['a push by someone else', byPeople.length],
    ...site.people.flatMap(({ name }) => [
      [`a comment by ${name}`, comments('/skein add').filter(({ by }) => by === name).length],
      [
        `a request for changes by ${name}`,
        named.filter(({ by, review }) => by === name && review === 'REQUEST_CHANGES').length,
      ],
    ]),
  ]);
  for (const [cause, count] of occurrences) {
    const claimed = rounds.filter((round) => round.cause.includes(cause)).length;
    if (claimed > (count === 0 ? 0 : count + stops)) {
      found.push(`cause: ${claimed} rounds name "${cause}", which occurred ${count} times`);
    }
  }
  if (rounds.filter(({ cause }) => cause === 'work that was interrupted').length > stops) {
    found.push('cause: nobody interrupted the work');
  }

  const isMergeOnly = (cause: string) =>
    /^(?:a push by someone else|an update from|a conflict with|a change in run)/.test(cause);
  for (const { work, cause } of rounds) {
    if (
      !isMergeOnly(cause) &&
      ![...occurrences.keys(), 'work that was interrupted'].some((one) => cause.includes(one))
    ) {
      found.push(`cause: round ${work} has the cause "${cause}"`);
    }
  }
  // A call is repeated only if a kill has interrupted it, or a person's push has made its result
  // useless.
  const left = rounds.map(({ cause, from, until }) => {
    const repeats = [...kills, ...byPeople.map(({ at }) => at)].filter(
      (at) => from <= at && at <= until,
    ).length;
    return {
      from,
      until,
      tasks: isMergeOnly(cause) ? 0 : 1 + repeats,
      merges: 1 + repeats + byPeople.length,
      restorations: 1 + repeats,
    };
  });
  for (const { at, isMerge, wasFailing, prompt } of site.calls.filter(
    ({ ticket }) => ticket === number,
  )) {
    // An instruction that arrives while a merge is held goes to that merge, whose files the agent
    // has already repaired.
    const isInstructed =
      isMerge && !wasFailing && Object.values(INSTRUCTIONS).some((text) => prompt.includes(text));
    // A resolution that drops an edit, as the removal of a draft does, goes back to the agent once
    // although its checks pass.
    const isRestoration = isMerge && !wasFailing && prompt.includes('undoes an edit');
    const kind = isRestoration ? 'restorations' : isMerge && !isInstructed ? 'merges' : 'tasks';
    const time = new Date(at).toISOString();
    const round = left.find((one) => one.from <= at && at <= one.until && one[kind] > 0);
    if (round === undefined) found.push(`cause: no round accounts for the call at ${time}`);
    else round[kind] -= 1;
    if (kind === 'merges' && !wasFailing) found.push(`cause: the merge at ${time} needed no agent`);
    for (const mark of [CHAT, INTRUDER]) {
      if (prompt.includes(mark)) found.push(`cause: the call at ${time} was given ${mark}`);
    }
  }
  return found;
}
