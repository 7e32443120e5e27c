import { expect, test } from "@playwright/test";

test("a customer can buy", async ({ page }) => {
  await test.step("open the shop", async () => {
    await page.goto("/");
    await expect(page.getByRole("heading")).toHaveText("Tea shop");
  });
  await test.step("log in", async () => {
    await page.getByLabel("Password").fill(process.env.PASSWORD ?? "");
    await page.getByRole("button", { name: "Log in" }).click();
    await expect(page.getByRole("status")).toHaveText("Welcome back");
  });
  await test.step("fill the cart", async () => {
    await page.getByRole("button", { name: "Add to cart" }).click();
    await expect(page.getByText("Items in the cart: 1")).toBeVisible();
  });
  await test.step("pay", async () => {
    await page.getByRole("button", { name: "Pay" }).click();
    await expect(page.getByRole("status")).toHaveText("Thank you for your order");
  });
});
