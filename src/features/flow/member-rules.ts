/** The option rules that agents share with `joinMesh`, which must not load the flow engine. */
import { is, type OptionRule } from '../../core/kernel/index.ts';
import { isContract } from '../../core/protocol/index.ts';

const LABEL = /^[A-Za-z0-9][\w./-]{0,127}$/;
/** The rule for a `placement` or `labels` option. */
export const someLabels: OptionRule = is.rule(
  `an object of labels such as { region: 'eu' }, whose names and values have at most 128 letters, digits, ".", "/", "-" and "_"`,
  (value) => {
    const namesAndValues =
      typeof value === 'object' && value !== null && !Array.isArray(value) ? Object.entries(value).flat() : [];
    return namesAndValues.length > 0 && namesAndValues.every((one) => typeof one === 'string' && LABEL.test(one));
  },
);

/**
 * The rule for the contract of an action. A contract with the risk `gated` is rejected, because its messages may need approval,
 * and an action cannot wait for that.
 */
export const anAction: OptionRule = is.rule(
  'a contract from defineContract() that is not gated',
  (value) => isContract(value) && value.risk !== 'gated',
);
