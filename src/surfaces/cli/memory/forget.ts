/**
 * `skein memory forget`: erases memories, by id or by end user, from every memory store of the
 * state directory. It can also remove the local copy of another agent's private scope. Each of
 * `targets` is one store: the unnamed default store comes first, and the others are named by their
 * `host` option.
 *
 * An `Erasure` is the result from one store:
 * - `kept` lists the memories that could not be erased.
 * - `copies` counts the shared or derived copies that were erased too.
 * - `recipients` are the agents that were given a copy.
 * - `sameText` lists separate memories with the same text, which remain.
 */
import { plural } from '../../../core/kernel/plural.ts';
import { dropScope, type Erasure, type KeptMemory } from '../../../features/memory/index.ts';
import { runsThatUsed } from '../../../features/runs/agents/context/pending-memories.ts';
import type { Outcome } from '../../../platform/index.ts';
import { usage } from '../../shared/flags.ts';
import type { ExitCode } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';
import {
  done,
  MEMORY_ID,
  authorName,
  invalidMemoryId,
  memoryNotFound,
  tryWithMemory,
} from './outcomes.ts';
import type { PrintResult } from './output.ts';
import { refuseIfOpen, type Target } from './targets.ts';

/**
 * Erases the memories whose ids are `words`. Exits with 1 if one is not erased. A store that cannot
 * be opened fails the command, because it may still contain the text.
 */
export async function forget(
  home: string,
  targets: readonly Target[],
  words: readonly string[],
  print: PrintResult,
): Promise<Outcome<ExitCode>> {
  const invalidId = words.find((word) => !MEMORY_ID.test(word));
  if (invalidId !== undefined) return invalidMemoryId(invalidId);
  const ids = [...new Set(words)];
  const outcomes = await Promise.all(
    targets.map((target) =>
      tryWithMemory<Erasure>(target, async (opened) => ({
        ok: true,
        value: await opened.forget(ids, 'forgotten by a person'),
      })),
    ),
  );
  const results = outcomes.flatMap((outcome) => (outcome.ok ? [outcome.value] : []));
  const uniqueAcrossStores = (list: 'erased' | 'recipients' | 'sameText'): string[] => [
    ...new Set(results.flatMap((each) => each[list])),
  ];
  const erased = uniqueAcrossStores('erased');
  const recipients = uniqueAcrossStores('recipients');
  const sameText = uniqueAcrossStores('sameText');
  const notErased = [
    ...new Map(results.flatMap(({ kept }) => kept).map((each) => [each.id, each])).values(),
  ];
  const failed = outcomes.find((outcome) => !outcome.ok);
  if (failed !== undefined) {
    // Report what was erased despite the failure. In this message, "memories" means stores.
    const details = erased.map((id) => {
      const count = results.filter((each) => each.erased.includes(id)).length;
      return `${id} was erased from ${plural(count, 'other memory', 'other memories')}`;
    });
    return {
      ok: false,
      problem: { ...failed.problem, details: [...details, ...notErased.map(notErasedLine)] },
    };
  }
  const kept = notErased.map(({ id }) => id);
  const missing = ids.filter((id) => !erased.includes(id) && !kept.includes(id));
  if (missing.length === ids.length) return memoryNotFound(missing.join(' or '));
  const copies = results.reduce((sum, each) => sum + each.copies, 0);
  const runs = runsThatUsed(home, erased);
  const lists = {
    erased,
    copies,
    missing,
    kept,
    notErased,
    recipients,
    sameText,
    ...(runs.length === 0 ? {} : { runs }),
  };
  print({ schema: 'skein.memory-forgotten.v1', id: ids[0], ...lists }, () => [
    ...erased.map((id) => `forgot ${id}; other replicas of its scope forget it at the next sync`),
    ...(copies === 0 ? [] : [`also erased ${plural(copies, 'copy', 'copies')}`]),
    ...recipients.map(
      (agent) =>
        `${authorName(agent)} was given a copy, which is erased when you next sync with each other`,
    ),
    ...sameText.map(
      (id) => `${id} is a separate memory with the same text: skein memory forget ${id}`,
    ),
    ...runs.map(quotingRunWarning),
    ...missing.map((id) => `not erased: there is no memory ${id} here`),
    ...notErased.map(notErasedLine),
  ]);
  return done(missing.length + kept.length === 0 ? 0 : 1);
}

/** Erases all memories of one end user. Exits with 1 if one could not be erased. */
export async function forgetUser(
  targets: readonly Target[],
  user: string,
  print: PrintResult,
): Promise<Outcome<ExitCode>> {
  const outcomes = await Promise.all(
    targets.map((target) =>
      tryWithMemory(target, async (opened) => ({
        ok: true,
        value: await opened.forgetUser(user, 'forgotten by a person'),
      })),
    ),
  );
  const failed = outcomes.find((outcome) => !outcome.ok);
  if (failed !== undefined) return failed;
  const results = outcomes.flatMap((outcome) => (outcome.ok ? [outcome.value] : []));
  const erased = results.flatMap((each) => each.erased);
  const sameText = results.flatMap((each) => each.sameText);
  const kept = results.flatMap((each) => each.kept);
  const common = results.flatMap((each) => each.common);
  print({ schema: 'skein.memory-user-forgotten.v1', erased, kept, sameText, common }, () => [
    `forgot ${plural(erased.length, 'memory', 'memories')} of this user; skein forget --user also erases their messages, state and outputs`,
    ...sameText.map(
      (id) => `${id} is a common memory with the same text: skein memory forget ${id}`,
    ),
    ...common.map(
      (id) =>
        `not erased: ${id} is a common memory that was written for this user: skein memory forget ${id}`,
    ),
    ...kept.map(notErasedLine),
  ]);
  return done(kept.length + common.length === 0 ? 0 : 1);
}

export function quotingRunWarning(run: string): string {
  return `the transcripts and records of run ${run} may quote what was erased, and cannot be edited: skein runs drop ${run}`;
}

export function notErasedLine({ id, reason, message }: KeptMemory): string {
  return clean(
    `not erased: ${id}: ${message}${reason === 'in-use' ? `; to erase it anyway: skein memory forget ${id}` : ''}`,
  );
}

/** Removes this replica's copy of another agent's private scope. */
export async function forgetScope(
  targets: readonly Target[],
  scope: string,
  print: PrintResult,
): Promise<Outcome<ExitCode>> {
  // Change only the first store, because a named store may belong to the agent that owns the scope.
  // If there is no default store and several named ones, the user must choose.
  const [target, ...others] = targets;
  const hosts = others.flatMap(({ options }) => options.host ?? []);
  if (target!.options.host !== undefined && hosts.length > 0) {
    const what = `${target!.options.home} has several memories: ${[target!.options.host, ...hosts].join(', ')}`;
    return usage(what, `skein memory forget --scope ${scope} --host ${target!.options.host}`);
  }
  await refuseIfOpen(target!, 'forget --scope');
  // Open an unencrypted named store with an empty passphrase. A passphrase from the environment
  // would encrypt the store, and the program that owns it may not know that passphrase.
  const { options, stored } = target!;
  const passphraseOverride =
    options.host !== undefined && stored?.isEncrypted === false ? { passphrase: '' } : {};
  const count = await dropScope({ ...options, ...passphraseOverride }, scope);
  return done(
    print(
      { schema: 'skein.memory-scope-forgotten.v1', scope, memories: count, otherHosts: hosts },
      () => [
        clean(
          `removed ${plural(count, 'memory', 'memories')} of ${scope} from this replica; their owner keeps them`,
        ),
        ...(hosts.length === 0
          ? []
          : [
              clean(
                `other memories here were not changed: ${hosts.join(', ')}; select one with --host`,
              ),
            ]),
      ],
    ),
  );
}
