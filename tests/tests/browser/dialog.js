// Filling in and submitting the open dialog.
"use strict";

/** Sets fields of the open dialog by their labels. */
async function fill(tab, values) {
  for (const [label, value] of Object.entries(values)) {
    const field = tab.getByRole("dialog").getByLabel(label, { exact: true });
    if (typeof value === "boolean") await field.setChecked(value);
    else if (await field.evaluate((element) => element.matches("select"))) await field.selectOption(value);
    else await field.fill(value);
  }
}

async function submit(tab, button, values = {}) {
  await fill(tab, values);
  await tab.push(button, tab.getByRole("dialog"));
  await tab.getByRole("dialog").waitFor({ state: "hidden" });
}

/** Submits the dialog, and waits until the field labelled `marked` is refused. */
async function submitRefused(tab, button, values, marked) {
  await fill(tab, values);
  await tab.push(button, tab.getByRole("dialog"));
  await tab.getByLabel(marked, { exact: true }).and(tab.locator("[aria-invalid=true]")).waitFor();
}

const command = (tab) => tab.locator(".command pre").textContent();

module.exports = { command, fill, submit, submitRefused };
