"use strict";
// The overview band above the timeline.

const OVERVIEW_HEIGHT = 56;

/** Shows the whole run: acknowledged sends, faults, quorum leaders, violations, and the time range that the timeline shows. */
class Overview {
  constructor(canvas, state) {
    this.canvas = canvas;
    this.state = state;
  }

  x(us) {
    return 14 + ((us - model.begin) / (model.end - model.begin)) * (this.width - 28);
  }

  us(x) {
    return model.begin + ((x - 14) / (this.width - 28)) * (model.end - model.begin);
  }

  draw() {
    this.width = this.canvas.clientWidth || 900;
    const height = OVERVIEW_HEIGHT;
    const context = fit(this.canvas, this.width, height);
    context.clearRect(0, 0, this.width, height);
    for (const [from, to] of trace.faults) {
      context.fillStyle = withAlpha(colours.red, 0.12);
      context.fillRect(this.x(from), 3, Math.max(1.5, this.x(to) - this.x(from)), OVERVIEW_HEIGHT - 18);
    }
    this.drawSends(context);
    for (const each of model.leadershipsOf.get("quorum") || []) {
      context.fillStyle = nodeColour(each.who);
      context.fillRect(this.x(each.from), OVERVIEW_HEIGHT - 12, Math.max(1, this.x(each.to) - this.x(each.from)), 7);
    }
    for (const event of model.violations) {
      context.fillStyle = colours.red;
      context.fillRect(this.x(event.at) - 1.5, 0, 3, height);
    }
    const left = this.x(this.state.from);
    const right = this.x(this.state.to);
    context.fillStyle = withAlpha(colours.accent, 0.16);
    context.fillRect(left, 1, Math.max(3, right - left), height - 2);
    context.strokeStyle = colours.accent;
    context.strokeRect(left + 0.5, 1.5, Math.max(3, right - left - 1), height - 3);
    context.fillStyle = colours.gold;
    context.fillRect(this.x(this.state.cursor) - 1, 0, 2, height);
  }

  drawSends(context) {
    const bins = Math.max(1, Math.floor((this.width - 28) / 4));
    if (!this.bins || this.bins.length !== bins || this.model !== model) {
      this.model = model;
      this.bins = new Float64Array(bins);
      for (const event of model.events) {
        if (event.what === "client" && event.text.startsWith("send") && / ok$/.test(event.text)) {
          this.bins[Math.min(bins - 1, Math.floor(((event.at - model.begin) / (model.end - model.begin)) * bins))] += 1;
        }
      }
      this.most = Math.max(1, ...this.bins);
    }
    context.fillStyle = withAlpha(colours.green, 0.6);
    this.bins.forEach((value, index) => {
      const tall = (value / this.most) * (OVERVIEW_HEIGHT - 20);
      context.fillRect(14 + index * 4, OVERVIEW_HEIGHT - 14 - tall, 3, tall);
    });
  }
}
