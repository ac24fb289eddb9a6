'use strict';
// A back end that keeps fields of its own in device objects, and hands rows of a query back to the registry.

const assert = require('assert');
const { Registry } = require('azure-iothub');
const { at, main } = require('./lib');

main(async (given) => {
  const registry = Registry.fromConnectionString(at(given.owner, given.service));
  const ids = [1, 2, 3].map((number) => `${given.prefix}-${number}`);
  const rows = async () => {
    const query = registry.createQuery(`SELECT * FROM devices WHERE deviceId IN ['${ids.join("','")}']`);
    return (await query.next()).result;
  };
  await registry.create({ deviceId: ids[0], location: 'hall 4' });
  await registry.addDevices(ids.slice(1).map((deviceId) => ({ deviceId, importDate: 'today' })));

  const [first, ...others] = (await rows()).map((row) => ({ ...row, status: 'disabled' }));
  await registry.update(first);
  await registry.updateDevices(others, true);
  assert.deepStrictEqual((await rows()).map((row) => row.status), ['disabled', 'disabled', 'disabled']);

  await registry.removeDevices(await rows(), true);
  assert.deepStrictEqual(await rows(), []);
});
