// Visits pages and their dialogs, and checks their layout and accessibility at the widths of a laptop and of a phone.
"use strict";

const { accessibilityFaults } = require("./browser");
const { until } = require("./hub");
const { layoutFaults } = require("./layout_faults");

const [LAPTOP, PHONE] = [1280, 390].map((width) => ({ width, height: 844 }));

/** Runs in the page. */
async function isBusy() {
  for (const _ of [1, 2]) await new Promise(requestAnimationFrame);
  return document.querySelector(".loading, .button[aria-disabled=true]") !== null;
}

/** Runs in the page. Presses the first button that is not among `pressed`, and returns its name. */
function pressNext(pressed) {
  const nameOf = (button) => `${button.closest(".card")?.querySelector("h2, thead")?.textContent}: ${button.textContent}`;
  const buttons = [...document.querySelectorAll("main .button[type=button]:enabled")];
  const next = buttons.find((button) => button.checkVisibility() && !pressed.includes(nameOf(button)));
  next?.click();
  return next && nameOf(next);
}

class Inspector {
  /** The requests of the tab that have not been answered. */
  #pending = new Set();
  dialogTitles = new Set();

  /** Dialogs are inspected once for each title. `normalize` gives the same title to those that are alike. */
  constructor(tab, normalize = (title) => title) {
    Object.assign(this, { tab, normalize });
    tab.on("request", (request) => this.#pending.add(request));
    for (const event of ["response", "requestfailed"]) tab.on(event, (it) => this.#pending.delete(it.request?.() ?? it));
  }

  settle() {
    return until("the content", async () => !(await this.tab.evaluate(isBusy)) && !this.#pending.size);
  }

  links(selector) {
    return this.tab.locator(selector).evaluateAll((all) => all.map((link) => link.hash.slice(2)));
  }

  async open(place) {
    await this.tab.go(place);
    await this.settle();
  }

  /** Returns the faults of what is shown, at both widths. axe-core, which is slow, checks only `part`, and only once. */
  async inspect(name, part) {
    const { tab } = this;
    const faults = [];
    for (const size of [PHONE, LAPTOP]) {
      await tab.setViewportSize(size);
      const found = [...(await layoutFaults(tab)), ...(size === PHONE ? await accessibilityFaults(tab, part) : [])];
      faults.push(...found.map((fault) => `${name} at ${size.width} px: ${fault}`));
    }
    return faults;
  }

  /** Opens the first row of each table that has details, and selects one where that offers more buttons. */
  async #unfold() {
    await this.tab.evaluate(() => {
      for (const table of document.querySelectorAll("main table")) {
        table.querySelector(".toggle [aria-expanded=false]")?.click();
        table.querySelector("td.pick input:not(:checked)")?.click();
      }
    });
    await this.settle();
  }

  /** Returns the faults of the open page. It presses each button once, to add those of the dialogs that are new. */
  async inspectPage(place) {
    const { tab, dialogTitles } = this;
    await this.#unfold();
    const faults = await this.inspect(place);
    const pressed = [];
    for (;;) {
      const button = await tab.evaluate(pressNext, pressed);
      if (!button) return faults;
      pressed.push(button);
      await this.settle();
      const dialog = tab.locator("dialog[open]");
      if (await dialog.count()) {
        const title = this.normalize(await tab.locator("#dialog-title").textContent());
        await dialog.locator("details").evaluateAll((all) => all.map((details) => details.toggleAttribute("open", true)));
        if (!dialogTitles.has(title)) faults.push(...(await this.inspect(`the dialog "${title}" of ${place}`, "dialog")));
        dialogTitles.add(title);
        await tab.keyboard.press("Escape");
        await dialog.waitFor({ state: "detached" });
      } else {
        // The button may have led to another page, or cleared the selection.
        await this.open(place);
        await this.#unfold();
      }
    }
  }
}

module.exports = { Inspector, LAPTOP, PHONE };
