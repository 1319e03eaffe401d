/** Every generated file, by its path in the repository. */
import { SCHEMAS, schemaText } from '../../src/surfaces/shared/index.ts';
import { cliPage } from './cli.ts';
import { environmentPage } from './environment.ts';
import { httpRoutesPage } from './http-routes.ts';
import { metricsPage } from './metrics.ts';
import { skeinYamlPage } from './skein-yaml.ts';
import { tradingAgentPages } from './trading-agents.ts';

export function generatedFiles(): Record<string, string> {
  return {
    ...Object.fromEntries(
      Object.entries(SCHEMAS).map(([name, schema]) => [`schema/${name}`, schemaText(schema)]),
    ),
    'docs/reference/cli.md': cliPage(),
    'docs/reference/skein-yaml.md': skeinYamlPage(),
    'docs/reference/environment.md': environmentPage(),
    'docs/reference/http-routes.md': httpRoutesPage(),
    'docs/reference/metrics.md': metricsPage(),
    ...tradingAgentPages(),
  };
}
