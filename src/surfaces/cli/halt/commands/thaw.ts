/** `skein thaw`: lifts the freezes of a target. Other halts stay in force. */
import { isStoredHaltScope } from '../../../../core/protocol/halts/halt-order.ts';
import { haltScope, thaw } from '../../../../operations/halts.ts';
import { haltTarget } from '../../../../operations/targets.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { operate } from '../../deployment.ts';
import { operatorKeyPath } from '../halting.ts';
import type { ExitCode, Surface, Reply } from '../../../shared/surface.ts';
import { liftConfirmation, liftedText } from '../lifting.ts';

export async function thawCommand(flags: Parsed, surface: Surface): Promise<ExitCode | Reply> {
  const request = {
    scope: haltScope(flags.words[0], isStoredHaltScope),
    reason: flags.text('reason') ?? undefined,
    key: operatorKeyPath(flags, surface),
  };
  return operate(flags, surface, haltTarget(request.scope), async (deployment) => {
    const thawed = await thaw(deployment, request, liftConfirmation(deployment, flags, surface));
    return {
      document: { schema: 'skein.thaw.v1', thawed },
      text: (style) => liftedText(thawed, deployment, style),
    };
  });
}
