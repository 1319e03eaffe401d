/**
 * Under the default daily budget, a session of a run reserves only a share, so that other runs can
 * start beside it. This module follows a session that has used up its share with the next one, and
 * presents both as one live run.
 */
import { runCostLimit } from '../../features/runs/budget/cost-limit.ts';
import type { LiveRun, RunView } from '../../features/runs/types.ts';
import type { Outcome } from '../../platform/types.ts';

/**
 * Opens a session with `open`, which calls `onStop` when another process stops it. `openNext`
 * reserves the next share. If it refuses, the run ends as the first session left it.
 */
export async function continueAfterShare(
  open: (onStop: () => void) => Promise<Outcome<LiveRun>>,
  openNext: () => Promise<Outcome<LiveRun>>,
): Promise<Outcome<LiveRun>> {
  // A run keeps its first reason to stop, so its record does not show a request that came while it
  // was stopping for its share.
  let stopRequest: 'drain' | 'kill' | null = null;
  const opened = await open(() => (stopRequest ??= 'drain'));
  if (!opened.ok) return opened;

  const first = opened.value;
  const spentBefore = first.view().run.spent;
  const willContinue = (view: RunView): boolean =>
    stopRequest === null && hasUsedShare(view, spentBefore);
  const changeListeners = new Set<Parameters<LiveRun['onChange']>[0]>();
  const newsListeners = new Set<Parameters<LiveRun['onNews']>[0]>();
  let current = first;

  const announce = (view: RunView): void => {
    for (const listener of changeListeners) listener(view);
  };
  const follow = (session: LiveRun): void => {
    current = session;
    session.onChange((view) => {
      if (session !== first || !willContinue(view)) announce(view);
    });
    session.onNews((news) => {
      for (const listener of newsListeners) listener(news);
    });
    if (stopRequest !== null) session[stopRequest]();
  };

  follow(first);
  const ended = first.ended.then(async (view) => {
    const next = willContinue(view) ? await openNext() : null;
    if (next === null || !next.ok) {
      announce(view);
      return view;
    }
    follow(next.value);
    return next.value.ended;
  });
  ended.catch(() => {}); // a caller need not wait for the end

  const live: LiveRun = {
    ...first,
    view: () => current.view(),
    onChange: (listener) => {
      changeListeners.add(listener);
      return () => changeListeners.delete(listener);
    },
    onNews: (listener) => {
      newsListeners.add(listener);
      return () => newsListeners.delete(listener);
    },
    drain: () => {
      stopRequest ??= 'drain';
      current.drain();
    },
    kill: () => {
      stopRequest = 'kill';
      current.kill();
    },
    ended,
  };
  return { ok: true, value: live };
}

/**
 * Whether the share stopped the session, instead of a limit of the run. One that could pay for
 * nothing has no successor.
 */
function hasUsedShare({ run }: RunView, spentBefore: number): boolean {
  const { limits } = run.spec;
  const isShareLower = (limits.day?.ceiling ?? Infinity) < (runCostLimit(limits) ?? Infinity);
  const hasTimeLeft = Date.now() < run.deadline;
  return (
    run.phase === 'stopped' &&
    run.reason === 'budget' &&
    isShareLower &&
    hasTimeLeft &&
    run.spent > spentBefore
  );
}
