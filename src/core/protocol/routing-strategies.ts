/** The values of `--routing`. They have a file of their own so that the CLI can check them without loading a schema. */
export const ROUTING_STRATEGIES = ['adaptive', 'cheapest', 'round-robin', 'reputation'] as const;

export type RoutingStrategy = (typeof ROUTING_STRATEGIES)[number];
