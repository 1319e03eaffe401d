/**
 * Maps the activity names of a run's actor to their implementations on this machine, which use git,
 * checks and processes.
 *
 *   work.baseline    runs the checks before any change
 *   work.workspace   prepares an attempt's private clone
 *   work.agent       runs the agent in that clone
 *   work.take        commits the clone's diff and screens it
 *   work.vet         runs a goal's judge and the affected tests on a change, before the full checks
 *   work.assess      runs the checks on a change at its own base, and compares it with the task's other candidates
 *   work.probe       runs a goal's probe
 *   work.compose     stacks a change on the branch or on the queued changes
 *   work.check       runs the checks on a change
 *   work.land        moves the run's branch
 *   work.discard     cleans up a workspace
 */
import { extname } from 'node:path';
import { type ActivityIo, PureThread } from '../../runtime/embedded/index.ts';
import { agentActivity } from './agents/io/index.ts';
import { discardActivity, landActivity } from './workspace/io/index.ts';
import {
  probeActivity,
  type ProbeDependencies,
  sharedDirectory,
  vetActivity,
} from './goals/io/index.ts';
import { grantsFiles } from './workspace/io/environment/granted-files.ts';
import { withTranscript } from './agents/io/transcript/recorder.ts';
import { usingCheckout } from './workspace/io/repository/checkout-pool.ts';
import { removeTree } from './workspace/io/repository/remove-tree.ts';
import { ProviderPauses } from './agents/io/provider-pauses.ts';
import { readCaller } from './caller.ts';
import { briefings } from './agents/context/briefing.ts';
import { withChangeSummaries } from './agents/context/ready-changes.ts';
import { withRevertsMarked } from './agents/context/reverted-results.ts';
import { agentNeeds, privateStateDirectory } from './workspace/agent-needs.ts';
import { withAgentServices } from './workspace/agent-services.ts';
import { servingModel } from './workspace/model-attempt.ts';
import { confiner } from './workspace/confinement.ts';
import { OWN_CODE_PATHS, VERSION } from './workspace/io/sandbox-paths.ts';
import { groupingReadyTaskChecks } from './checks/ready-task-checks.ts';
import { PassedSecrets } from './workspace/passed-secrets.ts';
import { preparedWorkspace } from './workspace/prepared-workspace.ts';
import { checkingAlone } from './delivery/conflicts/check-alone.ts';
import { checkingSides } from './delivery/conflicts/check-sides.ts';
import { markingConflicts } from './delivery/conflicts/marked-workspace.ts';
import { resolutionTake } from './delivery/conflicts/resolution-take.ts';
import { mergingBaseline } from './delivery/conflicts/start-merge.ts';
import { withContent } from './delivery/commit-content.ts';
import { regenerating } from './delivery/regenerated-compose.ts';
import { deferringBaseline } from './checks/io/index.ts';
import { runChecks } from './checks/run-checks.ts';
import { assessActivity } from './verdict/assess-change.ts';
import { findingOmittedTests, withReproduction } from './verdict/reproduction/land-reproduction.ts';
import { hidingGitObjects } from './verdict/reproduction/hide-changes.ts';
import { vetReproduction, withDraft } from './verdict/reproduction/take-reproduction.ts';
import { tryingReviewerTests } from './verdict/reviewer/try-tests.ts';
import { screenedTake } from './verdict/screened-take.ts';
import type { WorkTable, WorkTableOptions } from './activity-options.ts';
import { programDirectories } from './goals/engine/goal-programs.ts';
import { failureText } from './verdict/core/failure-text.ts';
import {
  findCompiledOutput,
  isHandWritten,
  parseLinguistAttributes,
} from './verdict/core/screening/hand-written.ts';
import { agentScopes } from './agents/core/halted-agents.ts';
import { relocating } from '../../migrations/features/runs/goals/engine/program-paths.ts';

export type { WorkTable };

/**
 * Creates the worker thread for the CPU-heavy functions in pure-functions.ts. That module has this
 * file's extension, .ts or .js.
 */
export function createPureThread(): PureThread {
  return new PureThread(
    new URL(`./verdict/pure-functions${extname(import.meta.url)}`, import.meta.url),
  );
}

export function createWorkActivities(
  options: WorkTableOptions,
  secrets: PassedSecrets = new PassedSecrets(options.passEnv, options.agents ?? []),
): WorkTable {
  const { places, pure, services, say: emitNews, askMemory } = options;
  const { checks, baseline, check } = runChecks(options);
  // Wraps an activity's `io` so that the programs that it starts run in the sandbox.
  const confine = confiner(options);
  const workspace = withDraft(markingConflicts(places, preparedWorkspace(options)));
  const mask = (text: string): string => secrets.mask(text);

  // Reject a memory that an agent proposes if it contains a secret. The check is made here, where
  // the agent runs, because the agent may be on another machine, with secrets that the run's own
  // process does not know.
  const memory: WorkTableOptions['askMemory'] =
    askMemory &&
    (async (payload, request) =>
      request.verb === 'propose' &&
      typeof request['text'] === 'string' &&
      mask(request['text']) !== request['text']
        ? { ok: false, detail: 'the text contains a secret: propose it without that value' }
        : askMemory(payload, request));
  const pauses = (run: string): ProviderPauses | null =>
    readCaller(places, run)?.waitsForProvider === true
      ? new ProviderPauses(places.usageLimits)
      : null;
  const agent = withTranscript(
    agentActivity({
      ...agentNeeds(options),
      briefing: briefings(mask),
      mask,
      memory,
      knownLimits: places.usageLimits,
      pauses,
    }),
    places,
    mask,
  );

  // `screenedTake` commits and screens the diff. For a task that resolves a conflict,
  // `resolutionTake` also inspects the resolution, for example for leftover conflict markers.
  const take = resolutionTake(options, screenedTake(options));
  // The baseline and compose activities, with support for regenerating generated files.
  const regeneration = regenerating({ places, pure, checks, mask }, baseline);
  const compose = withReproduction(options, regeneration.compose);
  const checkInQueue = findingOmittedTests(
    checkingSides(checks, checkingAlone(places, compose, groupingReadyTaskChecks(check))),
  );

  const probeDependencies = (repository: string): ProbeDependencies => ({
    checks: checks(repository),
    places,
    services: () => services().variables(),
    version: VERSION,
    handWritten: (paths, attributes) => {
      const compiled = findCompiledOutput(paths);
      const linguist = parseLinguistAttributes(attributes);
      return (path, head) => !compiled.has(path) && isHandWritten(path, head, linguist);
    },
    failureText: (violations) => failureText({ violations }),
    onFinding: (probe, finding) => emitNews({ kind: 'finding', probe, finding }),
    onProgress: (probe, done, of) => emitNews({ kind: 'progress', probe, done, of }),
  });

  /**
   * Like `confine`, but the sandbox also exposes what a goal's programs need, even under /tmp:
   * their code, the output of probes, and the sockets of services. A stored run may name a built-in
   * goal program by an outdated path, which `relocating` corrects.
   */
  const confineWithGoalAccess = (
    label: string,
    at: { run: string; repository: string },
    io: ActivityIo,
    argv: readonly string[],
  ): ActivityIo => {
    const { directory } = services();
    const visible = [
      ...OWN_CODE_PATHS,
      ...programDirectories(argv),
      sharedDirectory(places, at.run),
      ...(directory === null ? [] : [directory]),
    ];
    const confined = confine(label, at.repository, io, visible);
    return { ...confined, exec: relocating(confined.exec) };
  };

  const table: WorkTable = {
    'work.baseline': (payload, io) =>
      deferringBaseline(checks, mergingBaseline(places, regeneration.baseline))(
        payload,
        confine('baseline', payload.repository, io),
      ),
    'work.workspace': (payload, io) =>
      workspace(payload, confine(payload.task, payload.repository, io)),
    'work.agent': withAgentServices((payload, io) => {
      pure.start(); // warm up the thread that will screen the agent's diff
      // `only` names the goal that an agent is limited to. Such an agent is the goal's own program,
      // so the sandbox must expose the directories in its `argv`.
      const scoped = withHaltScopes(agentScopes(payload.agent), io);
      const confined = confineWithGoalAccess(
        payload.task.id,
        payload,
        scoped,
        payload.agent.only === null ? [] : payload.agent.argv,
      );
      const limited =
        payload.isCorrection || payload.isRevision
          ? hidingGitObjects(payload.repository, confined)
          : confined;
      // `usingCheckout` keeps the clone from being reused while a program may still write to it.
      return usingCheckout(payload.workspace, async () =>
        agent(await withRevertsMarked(payload, io.signal), servingModel(options, payload, limited)),
      );
    }),
    'work.take': (payload, io) =>
      usingCheckout(payload.workspace, () =>
        take(payload, confine(payload.task, payload.repository, io)),
      ),
    'work.vet': (payload, io) =>
      payload.reproduction === undefined
        ? vetActivity(probeDependencies(payload.repository))(
            payload,
            confineWithGoalAccess(payload.task.id, payload, io, payload.task.judge),
          )
        : vetReproduction(
            checks(payload.repository),
            payload,
            confine(payload.task.id, payload.repository, io),
          ),
    'work.assess': (payload, io) =>
      assessActivity(checks(payload.repository), { 'work.compose': compose, 'work.check': check })(
        payload,
        confine(payload.task, payload.repository, io),
      ),
    'work.probe': (payload, io) =>
      probeActivity(probeDependencies(payload.repository))(
        payload,
        confineWithGoalAccess(`probe ${payload.probe.name}`, payload, io, payload.probe.argv),
      ),
    'work.compose': (payload, io) =>
      withContent(places, compose)(payload, confine(payload.task, payload.repository, io)),
    'work.check': (payload, io) =>
      tryingReviewerTests(checks, checkInQueue)(
        payload,
        confine(payload.task, payload.repository, io),
      ),
    'work.land': withChangeSummaries(landActivity()),
    'work.discard': async (payload, io) => {
      if (payload.endsReproduction) {
        await removeTree(privateStateDirectory(places, payload.run, payload.task));
      }
      return discardActivity({ places })(payload, io);
    },
  };

  // Masks secrets in the activities' results, and makes `work.take` reject a change that adds one.
  // The second argument tells whether agents are given git-ignored files of the user, which count
  // as secrets too.
  return secrets.guard(table, grantsFiles(options.access), options.plan);
}

/** Wraps `io` so that a halt of any of these scopes ends the processes that it starts. */
function withHaltScopes(scopes: readonly string[], io: ActivityIo): ActivityIo {
  return { ...io, exec: (argv, options) => io.exec(argv, { ...options, scopes }) };
}
