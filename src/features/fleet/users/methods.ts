/**
 * Implements a fleet's `forgetUser` and `exportUser`, both in the fleet's own process and for a
 * remote client. The code that does the work is loaded on first use. `Holders` lists the partitions
 * and nodes that store the fleet's data.
 */
import type { OpenHost } from '../../../platform/open-host.ts';
import { DropDead } from '../../../core/contracts/host.ts';
import {
  checkArgument,
  checkOptions,
  is,
  errorMessage,
  SkeinError,
  type AnswerTo,
  type QuestionOf,
} from '../../../core/kernel/index.ts';
import type { LocalRequest } from '../../../core/ports/index.ts';
import { isContract } from '../../../core/protocol/index.ts';
import {
  looksShortened,
  SHORTENED_ID,
  userHash,
  userKey,
} from '../../../core/protocol/user-key.ts';
import { FLOW_ACTOR } from '../engine/core/index.ts';
import type { Flow } from '../engine/index.ts';
import type { OnBehalf } from '../engine/client/send-options.ts';
import type { ForgetUserOptions } from '../../memory/index.ts';
import type { FleetDefinition } from '../types.ts';
import type { UserRequest } from './jobs.ts';
import type { NodeData } from './node-data.ts';
import { acceptMemberTokenOptions, acceptTokenOptions } from './token-options.ts';
import type { LocalTokenRequests, TokenRequests, UserTokenMethods } from './token-types.ts';
import type { TokenSource, UserTokens } from './tokens.ts';
import type {
  FleetTask,
  Holders,
  UserErasure,
  UserExport,
  UserMethods,
  PartitionTasks,
  NodeTasks,
  FleetTasks,
} from './types.ts';
import type { ThreadDeletion } from '../engine/storage/thread-queries.ts';
import { type Asker, dispatchRequest } from '../../../platform/ask.ts';

/** The methods as a server offers them. `person` names the person who asked, for the ledger. */
export type ServedUsers = Pick<UserMethods, 'exportUser'> & {
  forgetUser(user: string, options?: ForgetUserOptions & OnBehalf): Promise<UserErasure>;
};

/** What `chatStore` needs in order to delete a chat. */
type DeletesThreads = { deleteThread(deletion: ThreadDeletion): Promise<unknown> };

function checkDeletion(deletion: ThreadDeletion): ThreadDeletion {
  checkArgument('deleteThread', 'deletion.ids', deletion?.ids, is.rule('a list', Array.isArray));
  return deletion;
}

type ForgetOptions = ForgetUserOptions & OnBehalf;

/** `ids.map(app.forgetUser)` passes an index in place of the options. */
function checkedOptions(options: ForgetOptions | number = {}): ForgetOptions {
  if (typeof options === 'number') return {};
  checkOptions('forgetUser', options, { common: is.boolean, person: is.string });
  return options;
}

/** `ServedUsers` with the requests that only Skein itself makes. */
export type UserService = ServedUsers & { performUserTask(task: FleetTask): Promise<unknown> };

export function userMethods(holders: () => Promise<Holders>, isRunning = true): UserService {
  /** The signal contracts that were recorded, or are being recorded. */
  const recorded = new Map<string, Promise<unknown>>();
  const perform = async (task: FleetTask): Promise<unknown> =>
    (await import('./erase.ts')).performFleetTask(await holders(), task, isRunning);
  return {
    performUserTask(task) {
      if (task.do !== 'signal-contract') return perform(task);
      const key = `${task.type}/${task.field}`;
      // A failure must not fail the signal. An erasure names a signal of an unknown contract, and
      // the next signal tries again.
      if (!recorded.has(key)) {
        recorded.set(
          key,
          perform(task).catch(() => recorded.delete(key)),
        );
      }
      return recorded.get(key)!;
    },
    async forgetUser(id, options) {
      checkArgument('forgetUser', 'user', id, is.text);
      const { person = 'the application', common } = checkedOptions(options);
      const { eraseUser } = await import('./erase.ts');
      const note = {
        user: userHash(userKey(id)),
        at: Date.now(),
        ...(common === true && { common }),
      };
      const erasure = await eraseUser(await holders(), note, { by: person, isRunning });
      // Long user ids are displayed shortened. If such a form was passed and nothing was found, add
      // a note about that.
      return erasure.messages + erasure.memories + erasure.commonMemories.length === 0 &&
        looksShortened(id)
        ? { ...erasure, unreached: [...erasure.unreached, SHORTENED_ID] }
        : erasure;
    },
    async exportUser(id) {
      checkArgument('exportUser', 'user', id, is.text);
      return (await import('./erase.ts')).exportUser(await holders(), id);
    },
  };
}

/**
 * The methods for the application. `signal` also records which field of a signal's contract names
 * its user.
 */
export function applicationMethods(
  service: UserService,
  flow: Pick<Flow, 'signal'>,
): DeletesThreads & ServedUsers & Pick<Flow, 'signal'> {
  return {
    deleteThread: async (deletion) =>
      service.performUserTask({ do: 'delete-thread', deletion: checkDeletion(deletion) }),
    forgetUser: (user, by) => service.forgetUser(user, by),
    exportUser: (user) => service.exportUser(user),
    async signal(id: string, given: unknown, ...rest: unknown[]) {
      const contract = isContract(given) ? given : undefined;
      const sent = flow.signal(id, given as string, ...(rest as []));
      return contract === undefined
        ? sent
        : withSignalContract(service, contract.type, contract.user, sent);
    },
  };
}

/** Resolves like `sent`, once the user field of the signal's contract is recorded too. */
export function withSignalContract<T>(
  service: UserService,
  type: string,
  field: string | undefined,
  sent: Promise<T>,
): Promise<T> {
  if (field === undefined) return sent;
  return Promise.all([sent, service.performUserTask({ do: 'signal-contract', type, field })]).then(
    ([outcome]) => outcome,
  );
}

export function remoteUsers(
  request: (asked: UserRequest) => Promise<unknown>,
): DeletesThreads & ServedUsers {
  const ask = async <T>(
    op: UserRequest['op'],
    owner: string,
    user: string,
    options: ForgetOptions = {},
  ): Promise<T> => {
    checkArgument(owner, 'user', user, is.text);
    return (await import('./jobs.ts')).runJob((job) => request({ op, ...options, user, ...job }));
  };
  return {
    deleteThread: async (deletion) =>
      askRemoteFleet(request, { do: 'delete-thread', deletion: checkDeletion(deletion) }),
    forgetUser: async (user, options) =>
      ask<UserErasure>('forget-user', 'forgetUser', user, checkedOptions(options)),
    exportUser: (user) => ask<UserExport>('export-user', 'exportUser', user),
  };
}

export async function askRemoteFleet<Name extends keyof FleetTasks>(
  request: (asked: UserRequest) => Promise<unknown>,
  task: FleetTask<Name>,
): Promise<AnswerTo<FleetTasks, Name>> {
  return (await import('./jobs.ts')).runJob((job) =>
    request({ op: 'forget-user', user: '', task, ...job }),
  );
}

export type ServedTokens = Asker<LocalTokenRequests, 'op'>;

/** The fleet's side of user tokens and member tokens. */
export function serveTokens(source: TokenSource): ServedTokens {
  let tokens: Promise<UserTokens> | undefined;
  return async <Op extends keyof LocalTokenRequests>(
    request: QuestionOf<LocalTokenRequests, Op, 'op'>,
  ) => {
    const { handlers } = await (tokens ??= import('./tokens.ts').then(
      (code) => new code.UserTokens(source),
    ));
    return dispatchRequest<LocalTokenRequests, Op>(request.op, request, handlers);
  };
}

export function tokenMethods(
  send: (request: QuestionOf<TokenRequests, keyof TokenRequests, 'op'>) => unknown,
): UserTokenMethods {
  const request = send as Asker<TokenRequests, 'op'>;
  return {
    createUserToken: async (options) =>
      request({ op: 'create-token', options: acceptTokenOptions(options) }),
    createMemberToken: async (options) =>
      request({ op: 'create-member-token', options: acceptMemberTokenOptions(options) }),
  };
}

/**
 * Carries out a step of an erasure or export in a partition that is open in this process. All
 * changes go through the flow actor. `stops` names the tables of unfinished work whose records that
 * actor is able to remove.
 */
export async function askOpenPartition<Name extends keyof PartitionTasks>(
  host: OpenHost,
  task: QuestionOf<PartitionTasks, Name, 'do'>,
): Promise<AnswerTo<PartitionTasks, Name>> {
  const { performTask } = await import('./partition-eraser.ts');
  const dropLetter = (key: string): Promise<unknown> =>
    host.say(DropDead, { key }, { priority: 0 }).catch((error: unknown) => {
      const { reason, code } = error as { readonly reason?: string; readonly code?: string };
      if ((reason ?? code) !== 'not-found') throw error;
    });
  // The actor's requests normally come from a handler's run. This one does not, so `key` and `run`
  // are placeholders.
  const apply = (request: object): Promise<unknown> =>
    host.submit!(FLOW_ACTOR, [{ ...request, key: '', run: 0 } as LocalRequest]);
  if (task.do === 'expire') return apply(task) as Promise<AnswerTo<PartitionTasks, Name>>;
  return performTask(
    await host.erasable!(),
    { stops: ['item', 'retained', 'signal', 'breaker'], apply, dropLetter },
    task,
  );
}

export async function askOwnNode<Name extends keyof NodeTasks>(
  node: NodeData,
  task: QuestionOf<NodeTasks, Name, 'do'>,
): Promise<AnswerTo<NodeTasks, Name>> {
  return (await import('./node-data.ts')).performNodeTask(node, task);
}

/** By contract type: the field that names the user. */
export function userFields({ agents }: Pick<FleetDefinition, 'agents'>): Record<string, string> {
  return Object.fromEntries(
    agents
      .flatMap(({ plan }) => [...plan.inputs, ...plan.outputs])
      .flatMap(({ type, user }) => (user === undefined ? [] : [[type, user]])),
  );
}

/**
 * Completes the erasures that an embedded fleet's `directory` lists but that it has not finished,
 * as after a crash or a restore. Returns notes about the data that remains.
 *
 * @throws SkeinError if that fails, because the fleet would then serve erased data.
 */
export async function finishErasures(
  fleet: string,
  directory: string,
  holders: () => Promise<Holders>,
): Promise<string[]> {
  try {
    const notes = (await import('./erasure-file.ts')).readRepeatable(directory);
    if (notes === null) return [];
    const { repeatErasures } = await import('./erase.ts');
    return await repeatErasures(await holders(), notes, { isRunning: true, needsAllHolders: true });
  } catch (error) {
    throw new SkeinError(
      'unavailable',
      `the fleet ${fleet} has not started, because it could serve erased data: the erasures in ${directory} could not be ` +
        `finished (${errorMessage(error)}). Correct that and start it again, which repeats them`,
      { cause: error },
    );
  }
}
