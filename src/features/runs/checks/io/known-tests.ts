/**
 * Remembers which tests each check of a repository had on the last base. Tests that are generated
 * from the code can vanish without an edit to a test file, and the comparison shows this even if
 * the present base has no result.
 */
import type { work } from '../../contracts/index.ts';
import type { Places } from '../../../../runtime/embedded/places.ts';
import { textCache, verdictKey } from './verdict-cache.ts';
import { summarizeVerdict, testsInState, type Verdict } from './verdicts.ts';

/** Some runners print only a count. */
interface KnownTests {
  readonly passed: number;
  readonly names: readonly string[];
}

export async function rememberTests(
  places: Places,
  check: work.CheckSpec,
  verdict: Verdict,
): Promise<void> {
  const known: KnownTests = {
    passed: summarizeVerdict(verdict).passed,
    names: testsInState(verdict, 'pass'),
  };
  if (known.passed > 0) {
    await textCache(places.verdicts).put(cacheKey(check), JSON.stringify(known));
  }
}

/** Returns null if no tests of the check are known. */
export async function lacksKnownTests(
  places: Places,
  check: work.CheckSpec,
  verdict: Verdict,
): Promise<boolean | null> {
  const text = await textCache(places.verdicts).get(cacheKey(check));
  if (text === null) return null;
  const { passed, names } = JSON.parse(text) as KnownTests;
  return (
    summarizeVerdict(verdict).passed < passed ||
    names.some((name) => verdict.tests?.[name] !== 'pass')
  );
}

function cacheKey({ command, directory }: work.CheckSpec): string {
  return verdictKey(['known tests', command, directory]);
}
