/**
 * A page for each agent of the trading example. Contracts and limits come from the fleet's
 * definition. The purpose, calls and flags are not part of a definition, and come from the agent's
 * source file.
 */
import { readFileSync } from 'node:fs';
import type { Agent } from 'skein/fleet';
import * as contracts from '../../examples/trading/contracts.ts';
import desk from '../../examples/trading/fleet.ts';

const DIRECTORY = 'examples/trading/agents';

type Contract = Agent['inputs'][number];

export function tradingAgentPages(): Record<string, string> {
  return Object.fromEntries(
    desk.agents.map((agent) => [`${DIRECTORY}/${agent.plan.name}.md`, agentPage(agent)]),
  );
}

function agentPage(agent: Agent): string {
  const { name, order, concurrency, waitingMax, timeoutMs, retry, scopes } = agent.plan;
  const source = readSource(agent);
  const purpose = /^\/\*\*(.*?)\*\//s.exec(source)?.[1];
  if (purpose === undefined) {
    throw new Error(`${DIRECTORY}/${name}.ts must begin with a comment that states its purpose`);
  }
  const flags = desk.flags
    .map((flag) => flag.name)
    .filter((flag) => source.includes(`defineFlag('${flag}'`));
  return [
    `# The ${name} agent`,
    '',
    `<!-- Generated from ${DIRECTORY}/${name}.ts. Edit that and run: npm run generate -->`,
    '',
    purpose.replaceAll(/\s*\n \*? ?/g, ' ').trim(),
    '',
    `It is part of the [trading desk](../README.md#the-agents), and is defined in [${name}.ts](${name}.ts).`,
    '',
    '| Interface | [Contract](../contracts.ts) | Fields | From or to | [Policy rules](../policy) |',
    '|---|---|---|---|---|',
    ...agent.inputs.map((contract) => interfaceRow('Receives', contract, (peer) => peer.outputs)),
    ...agent.offers.map((contract) => interfaceRow('Answers', contract, calledContracts)),
    ...calledContracts(agent).map((contract) =>
      interfaceRow('Calls', contract, (peer) => peer.offers),
    ),
    ...agent.outputs.map((contract) => interfaceRow('Emits', contract, (peer) => peer.inputs)),
    '',
    '| Setting | Value |',
    '|---|---|',
    `| Concurrency | ${order === 'all' ? 'One message at a time, in order' : `Up to ${concurrency} messages`} |`,
    `| Queue capacity | ${waitingMax} messages |`,
    `| Timeout of an attempt | ${timeoutMs / 1000} s |`,
    `| Attempts before a dead letter | ${retry.triesMax} |`,
    `| Its own halt scopes | ${formatNames([`agent/${name}`, ...scopes])} |`,
    `| Feature flags | ${formatNames(flags)} |`,
    '',
  ].join('\n');
}

/** `counterparts` gives the contracts for which an agent is at the other end of this interface. */
function interfaceRow(
  role: string,
  { type, schema }: Contract,
  counterparts: (peer: Agent) => readonly Contract[],
): string {
  const isListed = (listed: readonly Contract[]): boolean =>
    listed.some((contract) => contract.type === type);
  const peers = desk.agents
    .filter((peer) => isListed(counterparts(peer)))
    .map(({ plan }) => `[${plan.name}](${plan.name}.md)`);
  if (role === 'Receives' && isListed(desk.inputs)) peers.push("the fleet's input");
  if (role === 'Emits' && isListed(desk.outputs)) peers.push("the fleet's output");
  const fields = Object.keys((schema as { readonly properties: object }).properties);
  const rules = [...String(desk.policy).matchAll(/@id\("([^"]+)"\)[^;]*;/g)].filter(([rule]) =>
    rule.includes(`"${type}"`),
  );
  return `| ${role} | \`${type}\` | ${formatNames(fields)} | ${peers.join(', ')} | ${formatNames(rules.map(([, id]) => id!))} |`;
}

function calledContracts(agent: Agent): Contract[] {
  const source = readSource(agent);
  return Object.entries(contracts).flatMap(([name, value]): Contract[] =>
    typeof value === 'object' && new RegExp(String.raw`\bcall\(\s*${name},`).test(source)
      ? [value]
      : [],
  );
}

function readSource({ plan }: Agent): string {
  return readFileSync(new URL(`../../${DIRECTORY}/${plan.name}.ts`, import.meta.url), 'utf8');
}

function formatNames(names: readonly string[]): string {
  return names.length === 0 ? 'none' : names.map((name) => `\`${name}\``).join(', ');
}
