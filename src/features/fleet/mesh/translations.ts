/**
 * Admits and accounts for the model call that translates an operator's sentence. The operator's
 * process makes the call with its own key, so the fleet sees a `begin` request before it, `check`
 * requests while it runs, and an `end` request after it.
 */
import { estimateFlag } from '../../../core/kernel/cost-estimate.ts';
import { sha256Hex, SkeinError } from '../../../core/kernel/index.ts';
import { MESH_AGENT } from '../engine/core/plan.ts';
import { acceptSpend, modelSpend, spendDetails } from '../engine/definition/usage.ts';
import { CallEstimator } from '../engine/spending/call-estimates.ts';
import type { MeshAccounts } from './accounts.ts';
import type { MemberGuard } from './guard.ts';
import type { TranslationRequest } from './translation-wire.ts';

/** The action that a policy sees. Its input has `text`, `from` and `model`. */
const TRANSLATE_TYPE = 'operator.intent.translate.v1';

/**
 * The ledger gets no part of the sentence, because its entries cannot be erased.
 *
 * @throws SkeinError with the code `denied` or `over-budget` if the call must not start or
 *   continue.
 */
export async function answerTranslation(
  request: TranslationRequest,
  guard: MemberGuard,
  accounts: MeshAccounts,
): Promise<null> {
  const { id, from, text, pricing, prompt, maxOutputTokens } = request.translation;
  const estimator = new CallEstimator(accounts, {
    ...pricing,
    prompt: [prompt, text],
    maxOutputTokens,
  });
  const entry = { translation: id, from, model: pricing.model };
  const keyFor = (part: string): string => sha256Hex(`translation ${id} ${part}`);

  if (request.do === 'end') {
    const isEstimate = request.usage === 'unknown';
    const report = modelSpend(
      request.usage === 'unknown' ? estimator.typicalUsage() : request.usage,
      pricing,
      isEstimate,
    );
    const details = spendDetails(null, report, acceptSpend(report));
    const spend = { ...acceptSpend(report), ...(report.usd > 0 && estimateFlag([details])) };
    await accounts.chargeOperator(
      { spend, details, entry: { ...entry, part: 'end', usage: spend }, reservation: id },
      keyFor('end'),
    );
    return null;
  }

  const veto = guard.createVeto({
    id,
    type: TRANSLATE_TYPE,
    payload: { text, from, model: pricing.model },
  })(MESH_AGENT);
  if (veto !== null) {
    await accounts.record({ ...entry, part: 'denied' }, keyFor('denied'));
    throw new SkeinError('denied', `the model may not translate the sentence: ${veto}`);
  }
  if (request.do === 'check') return null;

  await accounts.admit('the translation');
  // If the operator's process dies, the reservation expires and its estimate is charged.
  const shortage = await accounts.chargeOperator(
    { reservation: id, estimate: estimator.estimate() },
    keyFor('reserve'),
  );
  if (shortage !== null) {
    throw new SkeinError('over-budget', `the translation was not started: ${shortage}`);
  }
  await accounts.record({ ...entry, part: 'begin' }, keyFor('begin'));
  return null;
}
