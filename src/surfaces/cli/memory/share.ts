/**
 * `skein memory share | accept`: gives a copy of a memory to a scope or an agent, and accepts what
 * others offer.
 */
import type { MemoryAccess } from '../../../features/memory/index.ts';
import { findScope } from '../../../operations/memory/targets.ts';
import type { Outcome } from '../../../platform/index.ts';
import { memory } from '../../../core/contracts/index.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import type { ExitCode } from '../../shared/surface.ts';
import type { PrintResult } from './output.ts';
import { beside, clean, symbol } from '../../shared/terminal.ts';
import {
  done,
  MEMORY_ID,
  authorName,
  invalidMemoryId,
  memoryNotFound,
  refused,
} from './outcomes.ts';
import { inferMissingId } from '../../../migrations/surfaces/cli/missing-memories.ts';

/**
 * With `--scope`, copies a memory into that scope (`PromoteIntent`). With `--with`, offers a copy
 * to another agent (`ShareIntent`), who has to accept it. `opened.say` sends such a request to the
 * memory's actor.
 */
export async function share(
  opened: MemoryAccess,
  words: readonly string[],
  flags: Parsed,
  print: PrintResult,
): Promise<Outcome<ExitCode>> {
  const scope = await findScope(opened, flags.text('scope'));
  const recipient = flags.text('with');
  const id = words[0];
  if (id === undefined || (scope === null) === (recipient === null)) {
    return usage(
      'skein memory share requires a memory id and either --scope or --with',
      'skein memory share ID --scope universal, or --with agent:REALM/NAME',
    );
  }
  if (!MEMORY_ID.test(id)) return invalidMemoryId(id);
  if (words.length > 1) {
    return usage(
      `skein memory share takes one memory id, but also got "${words[1]}"`,
      'skein memory share ID --redact A --redact B',
    );
  }
  const redact = flags.all('redact');
  if (redact.some((word) => word.trim() === '')) {
    return usage('--redact requires a word', 'skein memory share ID --redact WORD');
  }
  // `personal` also redacts email addresses, telephone numbers, network addresses and card numbers.
  const transform =
    redact.length === 0 ? {} : { transform: { redact: [...redact], personal: true } };
  const answer =
    scope !== null
      ? await opened.say(memory.PromoteIntent, { id, scope, ...transform })
      : await opened.say(memory.ShareIntent, {
          ids: [id],
          with: recipient!,
          permission: 'read',
          ...transform,
        });
  if (!answer.ok) {
    const missingId = answer.missingId ?? inferMissingId(answer, id);
    return missingId === undefined ? refused(answer) : memoryNotFound(missingId);
  }
  const to = scope ?? recipient!;
  return done(
    print({ schema: 'skein.memory-shared.v1', id, with: to, copy: answer.id ?? null }, (style) => [
      `${symbol(style, 'success')} ${scope === null ? 'offered a copy to' : 'copied to'} ${to}`,
    ]),
  );
}

/**
 * Lists the pending offers, or accepts the one whose number is given. An offer's `engrams` are its
 * memories.
 */
export async function accept(
  opened: MemoryAccess,
  words: readonly string[],
  flags: Parsed,
  print: PrintResult,
): Promise<Outcome<ExitCode>> {
  const offers = await opened.offers();
  if (words.length === 0) {
    return done(
      print({ schema: 'skein.memory-offers.v1', offers }, (style) =>
        offers.length === 0
          ? ['no pending offers']
          : offers.flatMap(({ from, engrams }, i) => [
              ...engrams.flatMap(({ text }) =>
                beside(style, `${style.paint('strong', String(i + 1))}  `, 3, clean(text), 6),
              ),
              style.paint(
                'dim',
                `   from ${authorName(from)}: skein memory accept ${i + 1} --confidence 80`,
              ),
            ]),
      ),
    );
  }
  const offer = offers[Number(words[0]) - 1];
  if (offer === undefined) return usage(`there is no offer ${words[0]}`, 'skein memory accept');
  const percent = Number(flags.text('confidence') ?? 100);
  if (!(percent >= 0 && percent <= 100)) {
    return usage('--confidence must be from 0 to 100', 'skein memory accept 1 --confidence 80');
  }
  // A memory store measures confidence from 0 to 1000.
  await opened.accept(offer, Math.round(percent * 10));
  const { share: id, from } = offer;
  return done(
    print({ schema: 'skein.memory-accepted.v1', share: id, from, confidence: percent }, (style) => [
      `${symbol(style, 'success')} accepted, recorded as reported by ${authorName(from)}`,
    ]),
  );
}
