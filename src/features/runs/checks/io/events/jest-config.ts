/**
 * Defines, in a preloaded script that has `Module`, the function by which it edits Jest's resolved
 * configuration.
 */
export const EDIT_JEST_CONFIG: string = `
function editJestConfig(edit) {
  const load = Module._load;
  Module._load = function (request) {
    const loaded = load.apply(this, arguments);
    if (request !== 'jest-config' || typeof loaded.readConfigs !== 'function') return loaded;
    const readConfigs = (...args) => {
      const result = loaded.readConfigs(...args);
      return result instanceof Promise ? result.then(edit) : edit(result);
    };
    return Object.create(loaded, { readConfigs: { value: readConfigs, enumerable: true } });
  };
}
`;
