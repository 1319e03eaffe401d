/**
 * `skein memory`: selects a memory store and dispatches to a subcommand.
 *
 * A state directory can hold several stores: an unnamed default one, and named ones that programs
 * and fleets opened with a `host` option. A *target* is one such store, not yet opened, and
 * `--host` selects one by name.
 */
import { loadLocalModels, type MemoryAccess, personAgent } from '../../../features/memory/index.ts';
import { attemptSocket } from '../../../features/runs/agents/context/attempt-memory.ts';
import {
  chooseMemory,
  writeDestination,
  isFleetMemory,
  learnFromRuns,
  memoryFailure,
  selectMemories,
  selectWritableMemories,
} from '../../../operations/memory/targets.ts';
import { storesOfUser } from '../../../operations/memory/users.ts';
import type { Outcome } from '../../../platform/index.ts';
import { ProblemError, unwrap } from '../../../platform/problem.ts';
import { noMemoriesDocument } from '../../shared/documents.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { resolveHome, isHomeNamed } from '../../shared/home.ts';
import { hint } from '../../shared/nearest.ts';
import { emit, type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';
import { checkArguments } from './arguments.ts';
import { checkpoint } from './checkpoint.ts';
import { runConsensusCommand } from './consensus.ts';
import { group } from './group.ts';
import { card, encrypt, revoke } from './encryption.ts';
import { forgetAll } from './forget-all.ts';
import type { PrintResult } from './output.ts';
import { refuseIfOpen, withMemory } from './targets.ts';
import { clean } from '../../shared/terminal.ts';
import { done } from './outcomes.ts';
import { runInAttempt } from './in-attempt.ts';
import { learn } from './learn.ts';
import { list } from './list.ts';
import { revise } from './revise.ts';
import { recall } from './recall.ts';
import { conflicts, resolveConflict } from './conflicts.ts';
import { forget, forgetScope, forgetUser } from './forget.ts';
import { accept, share } from './share.ts';
import { embed } from './embed.ts';
import { gc } from './gc.ts';
import { rekey } from './rekey.ts';
import { sync } from './sync.ts';
import { serve, withTraceExport } from './serve.ts';
import { scopes, stats } from './stats.ts';
import { transfer } from './transfer.ts';

type Action = (
  opened: MemoryAccess,
  words: readonly string[],
  flags: Parsed,
  print: PrintResult,
) => Promise<Outcome<ExitCode>>;

/** The subcommands that need nothing but one open store. */
const ACTIONS: Readonly<Record<string, Action>> = {
  conflicts,
  resolve: resolveConflict,
  share,
  accept,
  scopes,
  stats,
  gc,
  embed,
  card,
  encrypt,
  revoke,
};
/** The subcommands that have their own branch in the dispatcher below. */
const OTHER_ACTIONS = [
  'learn',
  'revise',
  'recall',
  'list',
  'forget',
  'sync',
  'serve',
  'rekey',
  'checkpoint',
  'import',
  'export',
  'group',
  'vote',
  'agreement',
];
/** These subcommands create a store if there is none. */
const CREATING_ACTIONS = ['learn', 'import', 'card', 'encrypt'];

export async function memoryCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const [action = 'stats', ...words] = flags.words;
  const known = [...Object.keys(ACTIONS), ...OTHER_ACTIONS];
  if (!known.includes(action)) {
    const unknownAction = usage(
      `unknown memory command "${action}"${hint(action, known)}`,
      'skein help memory',
    );
    throw new ProblemError(unknownAction.problem);
  }
  unwrap(checkArguments(action, words, flags));
  const print: PrintResult = (document, lines) => {
    emit(surface, json, document, lines);
    return 0;
  };
  // If a coding agent calls this command inside its private clone, the request goes to its run over
  // a socket.
  const socket = isHomeNamed(flags, surface) ? null : attemptSocket(surface.env, surface.cwd);
  if (socket !== null) return runInAttempt(socket, flags, print);
  // `create` means that the state directory need not exist yet, and then counts as having no
  // memories. That applies only to a directory that the user named, and for `forget` only with
  // `--all`.
  const home = unwrap(
    resolveHome(flags, surface, {
      create: isHomeNamed(flags, surface) && (action !== 'forget' || flags.on('all')),
    }),
  );
  try {
    const outcome = await dispatch(action, words, home, flags, { surface, json, say: print });
    return outcome.ok ? outcome.value : fail(surface, json, outcome.problem);
  } catch (error) {
    throw new ProblemError(memoryFailure(error).problem);
  }
}

/**
 * Runs a subcommand. Those that can span several stores (`group`, `forget`, `recall`, `list`,
 * `revise`) come first. The rest work on one chosen store.
 */
async function dispatch(
  action: string,
  words: readonly string[],
  home: string,
  flags: Parsed,
  output: { readonly surface: Surface; readonly json: boolean; readonly say: PrintResult },
): Promise<Outcome<ExitCode>> {
  const { surface, json, say: print } = output;
  if (action === 'group') return group(home, words, flags, print);
  const hostName = flags.text('host');
  // The repository's default store also holds what was learned from its runs. Add the lessons of
  // recent runs before using it.
  const includesRuns = hostName === null && flags.text('home') === null;
  if (includesRuns && action !== 'forget') await learnFromRuns(home);
  const usesConsensus = action === 'vote' || action === 'agreement' || flags.on('consensus');
  const creates = !usesConsensus && [...CREATING_ACTIONS, 'sync', 'serve'].includes(action);
  const targets = creates
    ? await selectWritableMemories(home, hostName)
    : selectMemories(home, hostName);
  const scope = flags.text('scope');
  const forgetsWithoutIds = action === 'forget' && words.length === 0;
  const user = flags.text('user');
  if (action === 'forget' && user !== null) return forgetUser(targets, user, print);
  if (forgetsWithoutIds && scope === null) {
    if (flags.on('all')) return done(await forgetAll(home, targets, includesRuns, print));
    return usage('skein memory forget requires a memory id or --all', 'skein memory recall WORDS');
  }
  if (targets.length > 0 && (action === 'embed' || (action === 'recall' && words.length > 0))) {
    await loadLocalModels(action === 'embed' ? ['embed'] : ['embed', 'rerank'], (line) =>
      surface.stderr.write(`${clean(line)}\n`),
    );
  }
  if (targets.length > 0 && action === 'recall') return recall(targets, words, flags, print);
  if (targets.length > 0 && forgetsWithoutIds) return forgetScope(targets, scope!, print);
  if (action === 'forget' && !forgetsWithoutIds) return forget(home, targets, words, print);
  if (action === 'list') return list(targets, flags, print);
  if (action === 'revise') return revise(targets, words, flags, print);
  const candidates = user === null ? targets : await storesOfUser(targets, user);
  if (
    targets.length === 0 &&
    ['learn', 'import'].includes(action) &&
    (surface.env['SKEIN_STORE'] ?? '') !== ''
  ) {
    return usage(
      `SKEIN_STORE names a cluster, but ${home} has none of its nodes, so its agents would never recall this`,
      "pass --home with a node's state directory, or unset SKEIN_STORE to create a separate memory",
    );
  }
  // If the last argument is true, the named stores that programs opened for their own use are not
  // candidates.
  const target = chooseMemory(home, candidates, action, creates && hostName === null);
  if (action === 'export' && user !== null && candidates.length > 1) {
    const others = candidates.flatMap((one) => (one === target ? [] : (one.options.host ?? [])));
    surface.stderr.write(
      `${clean(`left out the memories ${others.join(', ')}; export from each with --host`)}\n`,
    );
  }
  const { options } = target;
  // These commands connect to the other members of the store's consensus group: the replicas that
  // vote on each memory in the scope `universal`.
  if (usesConsensus) {
    return runConsensusCommand(action, target, { words, flags, surface, say: print });
  }
  if (action === 'rekey') await refuseIfOpen(target, action);
  if (action === 'serve') return done(await withTraceExport(surface, () => serve(options, flags)));
  if (action === 'sync') {
    return done(await withTraceExport(surface, () => sync(options, words, flags, surface, json)));
  }
  if (action === 'rekey') return done(await rekey(options, print));
  if (!creates && targets.length === 0) {
    if (action === 'export') {
      return {
        ok: false,
        problem: { kind: 'missing', what: `${home} has no memory`, details: [], next: '' },
      };
    }
    return done(
      print(noMemoriesDocument(home), (style) => [
        'there are no memories yet',
        style.paint('dim', "add one with skein memory learn 'TEXT'; skein run also adds memories"),
      ]),
    );
  }
  if (action === 'checkpoint') return done(await checkpoint(options, words, flags, print));
  const otherHosts = targets.flatMap((one) => (one === target ? [] : (one.options.host ?? [])));
  // Whether a write goes to the scope `universal`. Without `--scope`, that is the default in a
  // fleet's store, except for `share`.
  const isUniversal =
    scope === null
      ? action !== 'share' && user === null && isFleetMemory(target)
      : scope === 'universal';
  // In a consensus group, a write to the scope `universal` is only a proposal until the group
  // agrees. `printWithHost` adds a note about that to the result. It also names the other stores,
  // which were not chosen.
  const destination = writeDestination(
    target,
    isUniversal && ['learn', 'import', 'share'].includes(action),
  );
  const printWithHost: PrintResult = (document, lines) =>
    print({ ...document, ...destination }, (style) => [
      ...lines(style),
      ...(destination.proposed
        ? [
            'only proposed: it is recalled once the consensus group agrees; skein memory agreement ID waits for that',
          ]
        : []),
      ...(otherHosts.length === 0
        ? []
        : [
            style.paint(
              'dim',
              clean(`other memories here: ${otherHosts.join(', ')}; select one with --host`),
            ),
          ]),
    ]);
  // Imports into a fleet's store default to the scope `universal`, because the fleet's agents
  // cannot see the user's private scope.
  if (action === 'import' || action === 'export') {
    const defaultScope = isFleetMemory(target) ? 'universal' : 'agent';
    const context = {
      words,
      flags,
      surface,
      say: printWithHost,
      agent: personAgent(options.realm),
      defaultScope,
    };
    return withMemory(target, (opened) => transfer(action, opened, context));
  }
  if (action === 'learn') return done(await learn(target, words, flags, printWithHost));
  return withMemory(target, (opened) => ACTIONS[action]!(opened, words, flags, printWithHost));
}
