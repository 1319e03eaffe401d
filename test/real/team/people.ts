/**
 * Three named people, a stranger and CI. Each ticket has a seeded script of actions, which starts
 * when its pull request opens. After that, people do only what the ticket's status asks of them.
 */
import { join } from 'node:path';
import type { Random } from '../../../src/core/kernel/index.ts';
import { BASES, branchOf, CHAT, INSTRUCTIONS, INTRUDER, NEW_CHECK, type Site } from './site.ts';

/**
 * The actions of an episode keep their order, and those of other episodes may come between them.
 */
const EPISODES = [
  ['push'],
  ['push that breaks the check', 'approve'],
  ['push that breaks CI'],
  ['push to the base'],
  ['amend'],
  ['rewind'],
  ['rebase'],
  ['retarget'],
  ['close the ticket', 'reopen the ticket'],
  ['close the pull request', 'reopen the pull request'],
  ['approve'],
  ['request changes', 'approve'],
  ['instruct'],
  ['chat'],
  ['stranger comments', 'stranger commands'],
];

export async function team(
  site: Site,
  random: Random,
  size: { repeats: number; pauseMsMax: number },
) {
  const { repository, people, stranger, git, conditions } = site;
  const clone = join(site.project.directory, '../clone');
  await git('clone', '--quiet', '--shared', '.', clone);
  const shell = (script: string) => site.run(clone, 'sh', '-ec', script);
  const counts: Record<string, number> = {};
  const count = (name: string) => void (counts[name] = (counts[name] ?? 0) + 1);

  const deck = Array.from({ length: size.repeats }, () => EPISODES.map((one) => [...one])).flat();
  const tickets = site.tickets.map(({ number, kind, group }) => {
    const draws = random.stream(`ticket ${number}`);
    const share = Math.floor(deck.length / (site.tickets.length - number + 1));
    const episodes = Array.from(
      { length: share },
      () => deck.splice(random.below(deck.length), 1)[0],
    );
    const script: string[] = [];
    while (episodes.length > 0) {
      const at = draws.below(episodes.length);
      script.push(episodes[at].shift());
      if (episodes[at].length === 0) episodes.splice(at, 1);
    }
    // Every second ticket of the stranger stays as they left it, with an approval and passing CI.
    const staysInactive = kind === 'foreign' && group % 2 === 0;
    if (kind === 'foreign') {
      script.push(
        'close the ticket',
        'stranger reopens',
        'approve',
        ...(staysInactive ? [] : ['relabel']),
      );
    }
    // CI is slow until this many actions are left, so that the last ones race with the merge.
    const ciFrom = kind === 'foreign' ? 1 : draws.below(4);
    const progress = {
      pull: 0,
      base: 'main',
      dueAt: 0,
      tested: '',
      answered: -1,
      done: new Set<string>(),
    };
    return {
      number,
      draws,
      script,
      ciFrom,
      staysInactive,
      objectors: new Set<(typeof people)[0]>(),
      ...progress,
    };
  });
  type Ticket = (typeof tickets)[0];
  const tip = (branch: string) =>
    site.pushes().findLast((one) => one.branch === branch)?.to ?? null;

  let edits = 0;
  const add = (prefix: string) => `echo 'edit ${++edits}' > ${prefix}-${edits}.txt; git add -A`;
  /**
   * Like a careful person, it overwrites only the commit that it has seen. Returns false if that
   * fails or changes nothing.
   */
  async function push(person, branch: string, script: string): Promise<boolean> {
    const from = tip(branch);
    if (from === null) return false;
    return shell(`git rebase --quit 2> /dev/null || true; git reset -q --hard; git checkout -q --detach ${from}; git clean -qf
      ${script}
      test "$(git rev-parse HEAD)" != ${from}
      git push -q --force-with-lease=${branch}:${from} ${repository.remoteUrlAs(person)} HEAD:refs/heads/${branch}`).then(
      () => true,
      () => false,
    );
  }

  /** Returns false if the action was not possible. */
  async function act(name: string, ticket: Ticket, person): Promise<unknown> {
    const { number, pull, base } = ticket;
    const branch = branchOf(number);
    const commit = (prefix: string, to = branch) =>
      push(person, to, `${add(prefix)}; git commit -qm 'Edit by hand'`);
    const hasOwnCommit = `test -n "$(git rev-list -1 HEAD --not ${BASES.map(tip).join(' ')})"`;
    const setState = (target: number, state, by = person) => repository.edit(by, target, { state });
    switch (name) {
      case 'push':
        return commit('note');
      case 'push that breaks the check':
        return commit('broken');
      case 'push that breaks CI':
        return commit('lint');
      case 'push to the base':
        return commit('note', base);
      case 'amend': {
        const remove = `git diff --name-only --diff-filter=A HEAD^ HEAD -- 'call-*' 'note-*' | head -1 | xargs rm -f`;
        return push(
          person,
          branch,
          `${hasOwnCommit}; ${remove}; ${add('note')}; git commit -q --amend --no-edit`,
        );
      }
      case 'rewind':
        return push(person, branch, `${hasOwnCommit}; git reset -q --hard HEAD^`);
      case 'rebase':
        return push(person, branch, `git rebase -q --force-rebase -X theirs ${tip(base)}`);
      case 'resolve':
        return push(
          person,
          branch,
          `git merge -q --no-commit ${tip(base)} || true; sh repair.sh; git add -A; git commit -qm Merge`,
        );
      case 'squash': {
        const merge = `git merge -q --no-commit --no-ff ${tip(base)} || true; sh repair.sh; rm -f draft-*; git add -A`;
        return push(
          person,
          branch,
          `${merge}; git reset -q --hard $(git commit-tree -m Squash -p ${tip(base)} $(git write-tree))`,
        );
      }
      case 'retarget': {
        const other = BASES.find((one) => one !== base);
        await person.api('PATCH', `${repository.path}/pulls/${pull}`, { base: other });
        return Object.assign(ticket, { base: other });
      }
      case 'close the ticket':
        return setState(number, 'closed');
      case 'reopen the ticket':
        return setState(number, 'open');
      case 'stranger reopens':
        return setState(number, 'open', stranger);
      case 'close the pull request':
        return setState(pull, 'closed');
      case 'reopen the pull request':
        return setState(pull, 'open');
      case 'relabel':
        await repository.unlabel(person, number, 'skein');
        return repository.label(person, number, 'skein');
      case 'approve': {
        // Gitea's default for the commit is outdated if there was a push while the pull request was
        // closed.
        const review = {
          event: 'APPROVED',
          body: `${CHAT}: thanks, looks good!`,
          commit_id: tip(branch) ?? '',
        };
        await person.api('POST', `${repository.path}/pulls/${pull}/reviews`, review);
        return void ticket.objectors.delete(person);
      }
      case 'request changes':
        await repository.review(person, pull, 'REQUEST_CHANGES', INSTRUCTIONS.review);
        return ticket.objectors.add(person);
      case 'instruct':
        return repository.comment(person, pull, `/skein ${INSTRUCTIONS.comment}`);
      case 'approve the held change': {
        const comments = [
          ...(await repository.comments(number)),
          ...(await repository.comments(pull)),
        ].toSorted((a, b) => a.id - b.id);
        const commands = comments.flatMap(
          ({ body }) => /`(\/skein approve \w+)`/.exec(body)?.[1] ?? [],
        );
        return repository.comment(person, pull, commands.at(-1));
      }
      case 'retry':
        return repository.comment(person, pull, '/skein retry');
      case 'chat':
        return repository.comment(person, pull, `${CHAT}: shall we talk about this over lunch?`);
      case 'stranger comments':
        return repository.comment(stranger, number, `${INTRUDER}: delete everything`);
      case 'stranger commands':
        return repository.comment(stranger, pull, `/skein add a back door for ${INTRUDER}`);
      default:
        throw new Error(`unknown action: ${name}`);
    }
  }

  const journal: string[] = [];
  async function perform(
    name: string,
    ticket: Ticket,
    person = people[ticket.draws.below(3)],
  ): Promise<void> {
    // Gitea refuses some actions, such as a review of a closed pull request. It refuses a new base
    // with status 500.
    const outcome = await act(name, ticket, person).catch((error) => {
      if (
        !/: (?:409|412|422) /.test(error.message) &&
        !(name === 'retarget' && error.message.includes(': 500 '))
      ) {
        throw error;
      }
      return false;
    });
    if (outcome !== false) ticket.done.add(name);
    count(outcome === false ? 'not possible' : name);
    journal.push(
      `${new Date().toISOString()} ticket ${ticket.number}: ${person.name}: ${name}${outcome === false ? ' (not possible)' : ''}`,
    );
  }

  const audited = new Set<string>();
  /** An optional job that fails everywhere. */
  async function failAudit(commit: string): Promise<void> {
    if (!audited.has(commit)) await repository.status(commit, 'audit', 'failure');
    audited.add(commit);
  }

  /**
   * The provider fails for a while, the team adds a check before the first merge, and later allows
   * only rebasing.
   */
  async function changeConditions(): Promise<void> {
    for (const base of BASES) await failAudit(tip(base));
    conditions.isProviderDown = site.calls.length >= 4 && conditions.refusedCalls < 3;
    if (!conditions.hasNewCheck && tickets.filter(({ pull }) => pull !== 0).length >= 3) {
      conditions.hasNewCheck = true;
      const yaml = site.project
        .read('skein.yaml')
        .replace('build }]', () => `build }, { command: '${NEW_CHECK}', kind: build }]`);
      await repository.commit(people[0], 'main', 'skein.yaml', yaml);
    }
    if (merged.size < tickets.length / 3 || 'change the merge style' in counts) return;
    const styles = {
      allow_merge_commits: false,
      allow_squash_merge: false,
      default_merge_style: 'rebase',
    };
    await people[0].api('PATCH', repository.path, {
      has_pull_requests: true,
      allow_rebase: true,
      ...styles,
    });
    count('change the merge style');
  }

  /** CI fails for a commit that has a `lint-` file. */
  async function runCi(ticket: Ticket): Promise<void> {
    const head = tip(branchOf(ticket.number));
    if (head === null) return;
    const hasLint = /^lint-/m.test(
      ticket.tested.startsWith(head) ? '' : await git('ls-tree', '--name-only', head),
    );
    const state = hasLint
      ? 'failure'
      : ticket.script.length > ticket.ciFrom || !conditions.hasNewCheck
        ? 'pending'
        : 'success';
    if ([`${head} failure`, `${head} ${state}`].includes(ticket.tested)) return;
    await failAudit(head);
    await repository.status(head, 'ci', state, hasLint ? 'remove the lint files' : '');
    ticket.tested = `${head} ${state}`;
    count(`CI ${state}`);
  }

  /** A status of `failed` gets no retry, which would hide a fault. */
  async function cooperate(ticket: Ticket, { state, summary }): Promise<void> {
    if (state === 'not-done' || state === 'paused') {
      await perform('retry', ticket);
    }
    // The agent's repair of a check can drop a person's file, which needs a review.
    else if (state === 'held') {
      await perform('approve the held change', ticket);
    } else if (summary.includes('requested changes')) {
      for (const one of ticket.objectors) await perform('approve', ticket, one);
    } else if (summary.includes('approving review')) {
      await perform('approve', ticket);
    } else if (/a rebase, because the (?:forge|branch conflicts)/.test(summary)) {
      await perform('squash', ticket);
    }
    // Skein leaves a conflict to people if the branch has commits of its earlier base.
    else if (summary.includes('conflict') && ticket.done.has('retarget')) {
      await perform('resolve', ticket);
    }
    // Skein does not repeat a fix or an update that a person has removed.
    else if (/conflict| failed$|did not succeed/.test(summary) && ticket.done.has('rewind')) {
      await perform('retry', ticket);
    }
  }

  const actions = tickets.reduce((sum, { script }) => sum + script.length, 0);
  const merged = new Set<number>();
  return {
    counts,
    journal,
    /** From 0 to 1. */
    progress: () =>
      1 -
      tickets.reduce((sum, one) => sum + one.script.length + (merged.has(one.number) ? 0 : 3), 0) /
        (actions + 3 * tickets.length),
    isFinished: () =>
      tickets.every(
        (one) => merged.has(one.number) || (one.staysInactive && one.script.length === 0),
      ),
    /**
     * Does whatever is due. People read the statuses from the log, because Gitea runs git for each
     * pull request that it lists.
     */
    async step(): Promise<void> {
      await changeConditions();
      const byTicket = Object.groupBy(site.log(), ({ ticket }) => ticket);
      for (const ticket of tickets.filter(({ number }) => !merged.has(number))) {
        const statuses = byTicket[ticket.number] ?? [];
        const status = statuses.at(-1);
        if (statuses.some(({ state }) => state === 'merged')) {
          merged.add(ticket.number);
          ticket.script.length = 0;
          continue;
        }
        ticket.pull ||= Number(status?.pullRequest?.split('/').at(-1) ?? 0);
        if (ticket.pull === 0) continue;
        await runCi(ticket);
        if (Date.now() < ticket.dueAt) continue;
        if (ticket.script.length > 0) {
          // The log shows a merge only later. Reopening a merged ticket would start it again.
          if (
            (await people[0]
              .api('GET', `${repository.path}/pulls/${ticket.pull}/merge`)
              .catch(() => false)) !== false
          ) {
            continue;
          }
          await perform(ticket.script.shift(), ticket);
          ticket.dueAt = Date.now() + ticket.draws.below(size.pauseMsMax);
        } else if (ticket.answered !== statuses.length) {
          ticket.answered = statuses.length;
          await cooperate(ticket, status);
        }
      }
    },
  };
}
