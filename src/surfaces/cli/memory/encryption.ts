/**
 * `skein memory card | encrypt | revoke`: manages end-to-end encrypted scopes. Members can read
 * such a scope, and relays only store it. A scope that replicas share is a federation, and `sealed`
 * marks an encrypted one.
 */
import { plural } from '../../../core/kernel/plural.ts';
import type { Card, MemoryAccess } from '../../../features/memory/index.ts';
import { expandScopeName } from '../../../operations/memory/targets.ts';
import type { Outcome } from '../../../platform/index.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import type { ExitCode } from '../../shared/surface.ts';
import { symbol } from '../../shared/terminal.ts';
import type { PrintResult } from './output.ts';

/** Prints this replica's card: the public identity with which others add it to a scope. */
export async function card(
  opened: MemoryAccess,
  _words: readonly string[],
  _flags: Parsed,
  print: PrintResult,
): Promise<Outcome<ExitCode>> {
  const cardText = opened.card;
  return {
    ok: true,
    value: print({ schema: 'skein.memory-card.v1', card: cardText }, () => [cardText]),
  };
}

/** Creates an encrypted scope, or adds members and relays to an existing one. */
export async function encrypt(
  opened: MemoryAccess,
  words: readonly string[],
  flags: Parsed,
  print: PrintResult,
): Promise<Outcome<ExitCode>> {
  const { readCard } = await import('../../../features/memory/index.ts');
  const [name = ''] = words;
  if (!/^[a-z0-9][a-z0-9-]{0,62}$/.test(name)) {
    return usage(
      'an encrypted scope needs a name of lower-case letters, digits and hyphens',
      'skein memory encrypt notes --member CARD --relay CARD',
    );
  }
  const invited: (readonly [Card, 'member' | 'relay'])[] = [];
  for (const role of ['member', 'relay'] as const) {
    for (const cardText of flags.all(role)) {
      const read = readCard(cardText);
      if (read === null) {
        return usage(
          `"${cardText.slice(0, 40)}" is not a valid card`,
          'run skein memory card on the other replica',
        );
      }
      invited.push([read, role]);
    }
  }
  // The id of an encrypted federation is its name, `~` and a suffix.
  const existing = (await opened.federations()).find(
    ({ id, sealed }) => sealed && id.startsWith(`${name}~`),
  );
  const { id, scope } =
    existing === undefined
      ? await opened.federateEncrypted(name)
      : { id: existing.id, scope: `collective/${existing.id}` };
  for (const [each, role] of invited) await opened.admit(id, each, role);
  const count = (role: string): number => invited.filter(([, each]) => each === role).length;
  return {
    ok: true,
    value: print(
      { schema: 'skein.memory-sealed.v1', scope, members: count('member'), relays: count('relay') },
      (style) => [
        `${symbol(style, 'success')} ${scope} is encrypted; added ${plural(count('member'), 'member')} and ${plural(count('relay'), 'relay')}`,
        style.paint('dim', `skein memory learn 'text for members only' --scope ${name}`),
      ],
    ),
  };
}

/** Removes a member, which cannot read anything that is written afterwards. */
export async function revoke(
  opened: MemoryAccess,
  words: readonly string[],
  flags: Parsed,
  print: PrintResult,
): Promise<Outcome<ExitCode>> {
  const { readCard } = await import('../../../features/memory/index.ts');
  const [member] = words;
  const scope = flags.text('scope');
  if (member === undefined || scope === null) {
    return usage(
      'skein memory revoke requires a card or agent, and --scope',
      'skein memory revoke CARD --scope notes',
    );
  }
  const name = await expandScopeName(opened, scope);
  const host = readCard(member)?.host ?? member;
  await opened.revoke(name.slice('collective/'.length), host);
  return {
    ok: true,
    value: print({ schema: 'skein.memory-revoked.v1', scope: name, who: host }, (style) => [
      `${symbol(style, 'success')} revoked ${host}: it cannot read what members write to ${name} after they have synced this change`,
    ]),
  };
}
