/**
 * The alerts for the console's inbox, which lists everything that needs a person. They have two
 * sources: alert rules that are firing, each with its section of the runbook, and the `attention`
 * items of a health check, such as an unhealthy host or node. The severity `page` is urgent, and
 * `ticket` can wait.
 */
import { readFile } from 'node:fs/promises';
import type { Static } from 'typebox';
import type { Attention, Health } from '../../../../operations/index.ts';
import { ALERT_RULES, RUNBOOK } from '../../../../platform/index.ts';
import { Type } from '../../../../core/protocol/index.ts';
import { CachedSource } from './inbox-sources.ts';

export const Alert = Type.Object(
  {
    subject: Type.String({ description: 'The host, node or fleet' }),
    rule: Type.String({
      description: 'The alert rule, or a kind of `attention` in `skein status`',
    }),
    severity: Type.Enum(['page', 'ticket']),
    detail: Type.String(),
    advice: Type.String({
      description: "What to do: the runbook's section in Markdown, or a short step; may be empty",
    }),
    runbook: Type.Union([Type.String(), Type.Null()], {
      description: 'The place of that section in the package',
    }),
  },
  { title: 'Alert' },
);
export type Alert = Static<typeof Alert>;

/**
 * The cached list of alerts. The rules are evaluated every ten seconds, so refreshing it more often
 * than every five gains little.
 */
export const ALERTS = new CachedSource<Alert>('the alerts', 5000, (context, reading) =>
  reading.addAll(context, async (deployment) => {
    const { attention, alerts, unreadable } = await deployment.health();
    reading.unreadable.push(...unreadable);
    return [...attention.map(attentionAlert), ...(await Promise.all(alerts.map(ruleAlert)))];
  }),
);

function attentionAlert({ kind, subject, what, next }: Attention): Alert {
  return {
    subject,
    rule: kind,
    severity: kind === 'interrupted' ? 'ticket' : 'page',
    detail: what,
    advice: next,
    runbook: null,
  };
}

let runbook: Promise<string> | undefined;

async function ruleAlert({ subject, rule, detail }: Health['alerts'][number]): Promise<Alert> {
  // A container image may omit the manual.
  runbook ??= readFile(new URL(`../../../../../${RUNBOOK}`, import.meta.url), 'utf8').catch(
    () => '',
  );
  const section = (await runbook).split(/^#+ /m).find((text) => text.startsWith(`${rule}\n`));
  const severity = ALERT_RULES.find(({ name }) => name === rule)?.severity ?? 'ticket';
  return {
    subject,
    rule,
    severity,
    detail,
    advice: section?.slice(rule.length).trim() ?? '',
    runbook: `${RUNBOOK}#${rule}`,
  };
}
